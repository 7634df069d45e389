// The sizes of elements and canvases.
import { useEffect, useRef, useState } from 'preact/hooks';

/** The size of an element within its scrollbar, as it changes. */
export function useSize() {
  const element = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(0);
  const [height, setHeight] = useState(0);
  useEffect(() => {
    if (!element.current) return;
    const observer = new ResizeObserver(([entry]) => {
      setWidth(Math.floor(entry?.contentRect.width ?? 0));
      setHeight(Math.floor(entry?.contentRect.height ?? 0));
    });
    observer.observe(element.current);
    return () => observer.disconnect();
  }, []);
  return [element, { width, height }] as const;
}

/** Clears a canvas, and gives it the resolution of the screen. The pen draws in CSS pixels. */
export function penOf(canvas: HTMLCanvasElement, width: number, height: number) {
  const scale = devicePixelRatio || 1;
  canvas.width = Math.round(width * scale);
  canvas.height = Math.round(height * scale);
  const pen = canvas.getContext('2d');
  pen?.scale(scale, scale);
  return pen;
}
