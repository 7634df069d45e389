// The waterfall with its overview and controls, and the panel of the selected span.
import { useEffect } from 'preact/hooks';
import { Button, Fact, IconButton } from '../shell/components.tsx';
import { Popover } from '../shell/popover.tsx';
import { Finder } from './finder.tsx';
import { KEYS, keys } from './keys.ts';
import { Overview } from './overview.tsx';
import { SpanPanel } from './span/panel.tsx';
import { PanelResizer, panelShare } from './span/resizer.tsx';
import { fold, foldRepeats, shortenGaps, type View } from './view.ts';
import { Waterfall } from './waterfall.tsx';

export function Timeline({ view, hasBacklinks }: { view: View; hasBacklinks: boolean }) {
  const at = view.selected.value;
  useEffect(() => {
    const press = (event: KeyboardEvent) => keys(view, event);
    addEventListener('keydown', press);
    return () => removeEventListener('keydown', press);
  }, [view]);
  return (
    <div class="trace-timeline" style={{ '--panel-width': `${panelShare.value}%` }}>
      <div class="card trace-chart">
        <Overview view={view} />
        <Waterfall view={view} />
      </div>
      {at >= 0 && (
        <>
          <PanelResizer />
          <SpanPanel view={view} at={at} hasBacklinks={hasBacklinks} />
        </>
      )}
    </div>
  );
}

export function TimelineControls({ view }: { view: View }) {
  const areFolded = view.openRepeats.value.size === 0;
  const areShortened = view.axis.value === view.shortened;
  return (
    <div class="toolbar">
      <Finder view={view} />
      {view.repeats.size > 0 && (
        <Button aria-pressed={areFolded} onClick={() => foldRepeats(view, !areFolded)}>
          Fold repeats
        </Button>
      )}
      {view.shortened.gaps.length > 0 && (
        <Button aria-pressed={areShortened} onClick={() => shortenGaps(view, !areShortened)}>
          Shorten gaps
        </Button>
      )}
      <span class="segmented">
        <IconButton
          icon="minus"
          title="Fold one level (p)"
          aria-label="Fold one level"
          onClick={() => fold(view, -1)}
        />
        <IconButton
          icon="plus"
          title="Unfold one level (o)"
          aria-label="Unfold one level"
          onClick={() => fold(view, 1)}
        />
        <Button title="Unfold all ([)" onClick={() => fold(view, Infinity)}>
          All
        </Button>
      </span>
      <Popover class="wide" title="Keys" label="?">
        {() => (
          <>
            <dl class="fact-list">
              {KEYS.map(([key, does]) => (
                <Fact key={key} label={key}>
                  {does}
                </Fact>
              ))}
            </dl>
            <small>
              The line within the bars is the critical path. Ticks are events, and those with a dot are log
              records. A dashed line is the wait in a queue.
            </small>
          </>
        )}
      </Popover>
    </div>
  );
}
