// The colours of the services of a trace.
import { useMemo } from 'preact/hooks';
import { serviceColour } from '../colours.ts';
import { dark } from '../settings.ts';
import type { Trace } from './outline.ts';

/** In the order of `trace.services`. */
export function useServiceColours({ services }: Trace): string[] {
  const isDark = dark.value;
  return useMemo(() => services.map(service => serviceColour(service, isDark)), [services, isDark]);
}
