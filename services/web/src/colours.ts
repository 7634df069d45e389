// Colours of services and of chart series. Red, amber and green are kept for status.

/** Hue and chroma in OKLCH: teal to magenta, then slate and taupe. */
const HUES = [
  [195, 0.1],
  [222, 0.11],
  [246, 0.14],
  [268, 0.16],
  [292, 0.16],
  [314, 0.15],
  [336, 0.14],
  [250, 0.04],
  [65, 0.04],
] as const;
const LIGHTNESS = { light: [0.5, 0.62, 0.73], dark: [0.58, 0.69, 0.8] };

function hash(text: string): number {
  let value = 2166136261;
  for (let at = 0; at < text.length; at++) value = Math.imul(value ^ text.charCodeAt(at), 16777619);
  return (value ^ (value >>> 15)) >>> 0;
}

function paletteColour(hueIndex: number, toneIndex: number, dark: boolean): string {
  const [hue, chroma] = HUES[hueIndex % HUES.length] ?? HUES[0];
  const tones = LIGHTNESS[dark ? 'dark' : 'light'];
  return `oklch(${tones[toneIndex % tones.length]} ${chroma} ${hue})`;
}

/** Depends on the name alone, so a service has the same colour on every page. Two may share one. */
export function serviceColour(service: string, dark: boolean): string {
  const slot = hash(service);
  return paletteColour(slot, Math.floor(slot / HUES.length), dark);
}

/** The colour of the nth series of a chart; neighbours differ clearly. */
export function seriesColour(index: number, dark: boolean): string {
  return paletteColour(2 + index * 4, 1 + index + Math.floor(index / HUES.length), dark);
}

/** Colours for the lines of one chart. A service keeps its own, unless an earlier line has a similar hue. */
export function distinctColours(services: string[], dark: boolean): string[] {
  const taken = new Set<number>();
  return services.map((service, at) => {
    if (at >= HUES.length) return `oklch(${dark ? 0.92 : 0.3} 0.05 ${(at * 137) % 360})`;
    const slot = hash(service);
    const hues = HUES.map((_, step) => (slot + step * 4) % HUES.length).filter(hue => !taken.has(hue));
    const hue = hues.find(each => !taken.has(each - 1) && !taken.has(each + 1)) ?? hues[0] ?? 0;
    taken.add(hue);
    return paletteColour(hue, hue === slot % HUES.length ? Math.floor(slot / HUES.length) : hue, dark);
  });
}
