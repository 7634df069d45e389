// A panel below a button. It closes on Escape, and on a click elsewhere.
import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { once } from '../action.ts';
import { Button } from './components.tsx';

interface Props {
  label: ComponentChildren;
  title: string;
  class?: string;
  children: (close: () => void) => ComponentChildren;
}

export function Popover({ label, title, class: kind = '', children }: Props) {
  const open = useSignal(false);
  const root = useRef<HTMLDivElement>(null);
  const close = () => {
    open.value = false;
    root.current?.querySelector('button')?.focus();
  };
  useEffect(() => {
    if (!open.value) return;
    root.current?.querySelector<HTMLElement>('.popover input, .popover select, .popover button')?.focus();
    // A dialog that the panel's request has opened is in front of it, and the panel shows the result.
    const isInDialog = ({ target }: Event) => target instanceof Element && target.closest('dialog') !== null;
    const outside = (event: Event) => {
      if (!isInDialog(event) && !root.current?.contains(event.target as Node)) open.value = false;
    };
    const dismiss = (event: KeyboardEvent) => {
      if (event.key !== 'Escape' || isInDialog(event)) return;
      event.stopPropagation();
      close();
    };
    document.addEventListener('pointerdown', outside);
    document.addEventListener('keydown', dismiss, true);
    return () => {
      document.removeEventListener('pointerdown', outside);
      document.removeEventListener('keydown', dismiss, true);
    };
  }, [open.value]);
  return (
    <div class="anchor" ref={root}>
      <Button
        class={kind}
        title={title}
        aria-expanded={open.value}
        onClick={once(() => {
          open.value = !open.value;
        })}
      >
        {label}
      </Button>
      {open.value && (
        <section class="popover" aria-label={title}>
          {children(close)}
        </section>
      )}
    </div>
  );
}
