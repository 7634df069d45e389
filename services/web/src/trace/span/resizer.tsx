// The handle between the waterfall and the span panel.
import { computed } from '@preact/signals';
import { spanPanelShare } from '../../settings.ts';

/** Percent of the page's width. */
const [MIN, STANDARD, MAX] = [24, 38, 72];
const STEP = 3;

const clamp = (share: number) => Math.min(MAX, Math.max(MIN, share));

export const panelShare = computed(() => clamp(Number(spanPanelShare.value) || STANDARD));

function resize(share: number): void {
  spanPanelShare.value = clamp(share).toFixed(1);
}

export function PanelResizer() {
  const share = panelShare.value;
  const targets: Record<string, number> = {
    ArrowLeft: share + STEP,
    ArrowRight: share - STEP,
    Home: MIN,
    End: MAX,
  };
  return (
    <hr
      class="span-resizer"
      aria-label="Width of the span panel"
      aria-orientation="vertical"
      aria-valuemin={MIN}
      aria-valuemax={MAX}
      aria-valuenow={Math.round(share)}
      title="Drag to resize, double-click to reset"
      tabIndex={0}
      onPointerDown={event => event.currentTarget.setPointerCapture(event.pointerId)}
      onPointerMove={({ currentTarget: handle, pointerId, clientX }) => {
        const box = handle.hasPointerCapture(pointerId) && handle.parentElement?.getBoundingClientRect();
        if (box) resize(((box.right - clientX - handle.offsetWidth / 2) / box.width) * 100);
      }}
      onDblClick={() => resize(STANDARD)}
      onKeyDown={event => {
        const target = targets[event.key];
        if (target === undefined) return;
        event.preventDefault();
        event.stopPropagation();
        resize(target);
      }}
    />
  );
}
