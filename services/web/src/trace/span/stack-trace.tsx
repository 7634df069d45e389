// A stack trace with its messages, and most of its frames folded.
import { Button } from '../../shell/components.tsx';
import { exactCount } from '../../time.ts';
import { useToggle } from '../../toggle.ts';
import { Limited } from '../limited.tsx';
import { FrameLinks } from './outbound-links.tsx';
import type { StackBlock } from './stack.ts';
import { LongText } from './text.tsx';

const FRAME_CHARS_MAX = 1_000;

export function StackTrace({ blocks }: { blocks: StackBlock[] }) {
  return (
    <Limited items={blocks} limit={100}>
      {(block, at) => <Block key={at} block={block} />}
    </Limited>
  );
}

function Block({ block: { kind, entries } }: { block: StackBlock }) {
  const [isOpen, toggle] = useToggle();
  if (kind === 'message') {
    return (
      <div class="span-stack-message">
        <LongText text={entries[0] ?? ''} />
      </div>
    );
  }
  return (
    <div class="span-frames">
      {kind === 'folded' && (
        <Button class="plain" aria-expanded={isOpen} onClick={toggle}>
          {isOpen ? 'Hide' : 'Show'} {exactCount(entries.length)} frames
        </Button>
      )}
      {(kind === 'frames' || isOpen) && (
        <Limited items={entries} limit={300}>
          {(frame, at) =>
            frame.length > FRAME_CHARS_MAX ? (
              <LongText key={at} text={frame} />
            ) : (
              <p key={at}>
                {frame.trimStart()}
                <FrameLinks frame={frame} />
              </p>
            )
          }
        </Limited>
      )}
    </div>
  );
}
