// A button that leads to the external log store, if one is set.
import { logsTemplate } from '../session.ts';
import { Icon } from '../shell/icon.tsx';
import { type LogsSubject, logsLink } from './logs.ts';

export function LogsButton({ label, small, ...subject }: LogsSubject & { label: string; small?: boolean }) {
  const link = logsLink(logsTemplate.value, subject);
  if (!link) return null;
  return (
    <a class={small ? 'button small' : 'button'} href={link} target="_blank" rel="noreferrer">
      <Icon name="link" /> {label}
    </a>
  );
}
