// What the page of a document shows if there is none.
import type { DocumentKind } from '../generated/api.ts';
import { href } from '../route.ts';
import { Empty } from '../shell/notices.tsx';
import { KINDS } from './documents.ts';

export function MissingDocument({ kind, name }: { kind: DocumentKind; name: string }) {
  const { noun, page } = KINDS[kind];
  return (
    <Empty title={`There is no ${noun} “${name}”`}>
      <p>
        It may have been deleted, or belong to another tenant. See <a href={href(page)}>all {noun}s</a>.
      </p>
    </Empty>
  );
}
