// Colours of services and of chart series.

/** Hue and chroma in OKLCH: teal to magenta, then slate and taupe. Red, amber and green are kept for status. */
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

/** Lightness, chroma and hue. Thin lines need more hues than services have, so only red is left out. */
const SERIES = [
  [0.55, 0.18, 258],
  [0.68, 0.16, 55],
  [0.62, 0.11, 185],
  [0.6, 0.2, 345],
  [0.42, 0.17, 300],
  [0.72, 0.16, 125],
  [0.74, 0.12, 228],
  [0.45, 0.07, 70],
  [0.74, 0.13, 310],
  [0.58, 0.01, 250],
] as const;

/** The colour of the nth series of a chart. Those of services would not do, since two may be alike. */
export function seriesColour(index: number, dark: boolean): string {
  const [lightness, chroma, hue] = SERIES[index % SERIES.length] ?? SERIES[0];
  return `oklch(${(lightness + (dark ? 0.12 : 0)).toFixed(2)} ${chroma} ${hue + 20 * Math.floor(index / SERIES.length)})`;
}
