// A button that copies a text.
import { useSignal } from '@preact/signals';
import { Button } from './components.tsx';
import { Icon, type IconName } from './icon.tsx';

/** Copies a text, also on a page without TLS, where browsers lack the newer way. */
export async function copy(text: string): Promise<boolean> {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    const area = document.createElement('textarea');
    area.value = text;
    document.body.append(area);
    area.select();
    const done = document.execCommand('copy');
    area.remove();
    return done;
  }
}

interface Props {
  /** A function is called at the click. */
  text: string | (() => string);
  title?: string;
  label?: string;
  icon?: IconName;
}

export function Copy({ text, title = 'Copy', label, icon = 'copy' }: Props) {
  const state = useSignal('');
  const press = async () => {
    state.value = (await copy(typeof text === 'string' ? text : text()))
      ? 'Copied'
      : 'Select and copy the text yourself';
    setTimeout(() => {
      state.value = '';
    }, 1500);
  };
  return (
    <Button class={label ? '' : 'icon small'} title={title} onClick={press}>
      <Icon name={icon} />
      {label && <span>{label}</span>}
      <span class="said" role="status">
        {state.value}
      </span>
    </Button>
  );
}
