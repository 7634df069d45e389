// The waterfall: a canvas of the size of the window, in front of a scrollbar for all rows.
import { signal, useSignal } from '@preact/signals';
import { useEffect, useId, useLayoutEffect, useRef } from 'preact/hooks';
import { useSize } from '../chart/size.ts';
import { duration } from '../time.ts';
import { useServiceColours } from './colours.ts';
import { KINDS } from './otlp.ts';
import { hasChildren, isError, nameOf, peerOf, queueWaitOf, serviceOf } from './outline.ts';
import { indentOf, inkOf, paint, ROW, RULER, type Scene } from './paint.ts';
import { repeatedName } from './repeats.ts';
import { rowOf } from './rows.ts';
import { pan, reveal, select, toggle, type View, zoom } from './view.ts';

const PHONE_WIDTH = 800;

/** The share of the width that names have, if the viewer has dragged it. */
const share = signal<number | undefined>(undefined);

interface WaterfallProps {
  view: View;
  /** Without one, it fills the room that its parent has left. */
  height?: number;
  /** Makes it a preview, which cannot be zoomed: a click or Enter opens a span instead of selecting it. */
  onOpen?: (span: number) => void;
}

export function Waterfall({ view, height: fixedHeight, onOpen }: WaterfallProps) {
  const [scroller, { width, height }] = useSize();
  const canvas = useRef<HTMLCanvasElement>(null);
  const hovered = useSignal(-1);
  const top = useSignal(0);
  const isDragging = useRef(false);
  const { trace, rows, folded, found, window: shown, selected } = view;
  const names = share.value ?? (innerWidth > PHONE_WIDTH ? 0.42 : 0.58);
  const split = Math.round(width * (onOpen ? Math.max(0.5, names) : names));
  const at = selected.value;
  const previewId = useId();
  const selectedId = onOpen ? previewId : 'chosen-span';

  const scene: Scene = {
    trace,
    rows: rows.value,
    folded: folded.value,
    repeats: view.foldedRepeats.value,
    axis: view.axis.value,
    found: found.value,
    critical: view.criticalOf,
    colours: useServiceColours(trace),
    selected: at,
    hovered: hovered.value,
    from: shown.value[0],
    to: shown.value[1],
    split,
    width,
    height,
    top: top.value,
  };
  useLayoutEffect(() => draw(canvas.current, scene));

  // The chosen span comes into view, be it chosen here, by a key or by the link.
  useEffect(() => {
    reveal(view, at);
    const row = rowOf(rows.peek(), at);
    const box = scroller.current;
    if (row < 0 || !box || height === 0) return;
    const room = height - RULER - ROW;
    if (row * ROW < box.scrollTop) box.scrollTop = row * ROW;
    else if (row * ROW > box.scrollTop + room) box.scrollTop = row * ROW - room / 2;
    // On a phone, the span panel covers the lower part of the window.
    const y = box.getBoundingClientRect().top + RULER + row * ROW - box.scrollTop;
    if (!onOpen && innerWidth <= PHONE_WIDTH && y > innerHeight * 0.37) scrollBy(0, y - innerHeight * 0.3);
  }, [view, at, width, !found.value]);

  const spanAt = (event: MouseEvent) => {
    const box = canvas.current?.getBoundingClientRect();
    if (!box) return { x: 0, span: -1 };
    const y = event.clientY - box.top;
    const row = Math.floor((y - RULER + top.value) / ROW);
    return { x: event.clientX - box.left, span: y < RULER ? -1 : (rows.value[row] ?? -1) };
  };
  const move = (event: PointerEvent) => {
    const { x, span } = spanAt(event);
    if (scroller.current)
      scroller.current.style.cursor = Math.abs(x - split) <= 4 ? 'col-resize' : span >= 0 ? 'pointer' : '';
    if (isDragging.current) share.value = Math.min(0.8, Math.max(0.1, x / width));
    else hovered.value = span;
  };
  const press = (event: PointerEvent) => {
    if (Math.abs(spanAt(event).x - split) > 4) return;
    isDragging.current = true;
    scroller.current?.setPointerCapture(event.pointerId);
  };
  const click = (event: MouseEvent) => {
    if (isDragging.current) {
      isDragging.current = false;
      return;
    }
    const { x, span } = spanAt(event);
    if (span < 0) return;
    const indent = indentOf(trace.depth[span] ?? 0, split);
    const isOnArrow = x > indent - 6 && x < indent + 10 && hasChildren(trace, span);
    if (isOnArrow || scene.repeats.has(span)) toggle(view, span);
    else if (onOpen) onOpen(span);
    else select(view, span);
  };
  useEffect(() => {
    if (onOpen) return;
    const box = scroller.current;
    // Not passive, as the browser would zoom the page.
    const wheel = (event: WheelEvent) => {
      if (event.ctrlKey || event.metaKey) {
        event.preventDefault();
        const [from, to] = shown.peek();
        const { x } = spanAt(event);
        const moment = from + (Math.max(0, x - split) / Math.max(1, width - split)) * (to - from);
        zoom(view, Math.exp(event.deltaY / 200), moment);
      } else if (Math.abs(event.deltaX) > Math.abs(event.deltaY)) {
        event.preventDefault();
        pan(view, event.deltaX / Math.max(1, width - split));
      }
    };
    box?.addEventListener('wheel', wheel, { passive: false });
    return () => box?.removeEventListener('wheel', wheel);
  }, [view, width, split]);

  return (
    <div class="waterfall" style={fixedHeight ? { height: `${fixedHeight}px` } : undefined}>
      <div
        ref={scroller}
        class="waterfall-scroller"
        title={hovered.value >= 0 ? describe(view, hovered.value).slice(0, 500) : undefined}
        role="tree"
        aria-label="Spans"
        aria-activedescendant={at >= 0 ? selectedId : undefined}
        tabIndex={0}
        onScroll={event => {
          top.value = event.currentTarget.scrollTop;
        }}
        onPointerMove={move}
        onPointerDown={press}
        onPointerLeave={() => {
          hovered.value = -1;
        }}
        onClick={click}
        onKeyDown={event => {
          if (event.key === 'Enter') onOpen?.(Math.max(0, at));
        }}
        onDblClick={event => {
          const { span } = spanAt(event);
          if (span >= 0 && hasChildren(trace, span)) toggle(view, span);
        }}
      >
        <canvas ref={canvas} style={{ width: `${width}px`, height: `${height}px` }} />
        <div style={{ height: `${Math.max(0, rows.value.length * ROW + RULER - height)}px` }} />
        {at >= 0 && (
          <div
            id={selectedId}
            class="unseen"
            role="treeitem"
            tabIndex={-1}
            aria-selected="true"
            aria-level={(trace.depth[at] ?? 0) + 1}
            aria-expanded={
              scene.repeats.has(at) ? false : hasChildren(trace, at) ? !folded.value[at] : undefined
            }
          >
            {describe(view, at)}
          </div>
        )}
      </div>
    </div>
  );
}

function describe({ trace, foldedRepeats }: View, at: number): string {
  const kind = KINDS[trace.kind[at] ?? 0];
  const failed = isError(trace, at) ? ', failed' : '';
  const peer = peerOf(trace, at) ? `, peer ${peerOf(trace, at)}` : '';
  const repeat = foldedRepeats.value.get(at);
  const length = repeat
    ? `${duration(repeat.total)} in all, longest ${duration(repeat.longest)}`
    : duration(trace.length[at] ?? 0);
  const wait =
    !repeat && queueWaitOf(trace, at) ? `, after ${duration(queueWaitOf(trace, at))} in the queue` : '';
  return `${serviceOf(trace, at)}, ${repeatedName(nameOf(trace, at), repeat)}${peer}, ${kind} span, ${length}${wait}${failed}`;
}

function draw(canvas: HTMLCanvasElement | null, scene: Scene): void {
  const pen = canvas?.getContext('2d', { alpha: false });
  if (!canvas || !pen || scene.width === 0) return;
  const scale = devicePixelRatio || 1;
  const [width, height] = [Math.round(scene.width * scale), Math.round(scene.height * scale)];
  if (canvas.width !== width || canvas.height !== height) Object.assign(canvas, { width, height });
  pen.setTransform(scale, 0, 0, scale, 0, 0);
  paint(pen, scene, inkOf(canvas));
}
