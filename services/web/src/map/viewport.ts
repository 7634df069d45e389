// Zooming and panning of the map, by mouse, touch and keyboard. The address keeps the result as `view`.
import { select } from 'd3-selection';
import { type D3ZoomEvent, type ZoomTransform, zoom, zoomIdentity, zoomTransform } from 'd3-zoom';
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import { change, place } from '../route.ts';
import type { Layout } from './layout.ts';

const PADDING = 20;
const SCALE_MAX = 3;
const FIT_SCALE_MAX = 1.15;
const ZOOM_FACTOR = 1.4;
const PAN_PIXELS = 80;

function parseView(text: string | null): ZoomTransform | undefined {
  const [x = NaN, y = NaN, scale = NaN] = (text ?? '').split(',').map(Number);
  const isValid = Number.isFinite(x + y) && scale > 0 && scale <= SCALE_MAX;
  return isValid ? zoomIdentity.translate(x, y).scale(scale) : undefined;
}

function fitted({ top, width, height }: Layout, box: DOMRect): ZoomTransform {
  const scale = Math.min(
    FIT_SCALE_MAX,
    (box.width - 2 * PADDING) / width,
    (box.height - 2 * PADDING) / height,
  );
  return zoomIdentity
    .translate((box.width - width * scale) / 2, (box.height - height * scale) / 2 - top * scale)
    .scale(scale);
}

/** Moves the element `content` within `frame`. Without a `view` in the address, all of the layout fits. */
export function useViewport(layout: Layout) {
  const frame = useRef<SVGSVGElement>(null);
  const content = useRef<SVGGElement>(null);
  const view = place.value.query.get('view');
  const remember = ({ x, y, k }: ZoomTransform) =>
    change({ view: `${Math.round(x)},${Math.round(y)},${k.toFixed(3)}` }, true);
  const behaviour = useMemo(() => {
    let hasMoved = false;
    return zoom<SVGSVGElement, unknown>()
      .clickDistance(4)
      .on('zoom', ({ transform, sourceEvent }: D3ZoomEvent<SVGSVGElement, unknown>) => {
        // Set directly: rendering the graph again for each frame would be too slow.
        content.current?.setAttribute('transform', transform.toString());
        hasMoved ||= Boolean(sourceEvent);
      })
      .on('end', ({ transform }: D3ZoomEvent<SVGSVGElement, unknown>) => {
        if (hasMoved && frame.current) remember(transform);
        hasMoved = false;
      });
  }, []);

  useLayoutEffect(() => {
    const element = frame.current;
    if (!element) return;
    const selection = select(element).call(behaviour).on('dblclick.zoom', null);
    const apply = () => {
      const fit = fitted(layout, element.getBoundingClientRect());
      if (!(fit.k > 0)) return;
      behaviour.scaleExtent([fit.k / 2, SCALE_MAX]).transform(selection, parseView(view) ?? fit);
    };
    apply();
    const observer = new ResizeObserver(apply);
    observer.observe(element);
    return () => observer.disconnect();
  }, [layout, view]);

  const move = (factor: number, right = 0, down = 0) => {
    if (!frame.current) return;
    const selection = select(frame.current);
    behaviour.scaleBy(selection, factor);
    const { x, y, k } = zoomTransform(frame.current);
    remember(zoomIdentity.translate(x - right * PAN_PIXELS, y - down * PAN_PIXELS).scale(k));
  };
  const zoomIn = () => move(ZOOM_FACTOR);
  const zoomOut = () => move(1 / ZOOM_FACTOR);
  const fit = () => change({ view: undefined }, true);
  const keys: Record<string, () => void> = {
    '+': zoomIn,
    '=': zoomIn,
    '-': zoomOut,
    '0': fit,
    ArrowLeft: () => move(1, -1, 0),
    ArrowRight: () => move(1, 1, 0),
    ArrowUp: () => move(1, 0, -1),
    ArrowDown: () => move(1, 0, 1),
  };
  return { frame, content, zoomIn, zoomOut, fit, keys };
}
