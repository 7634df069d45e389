// Creates, changes and deletes a document. The server checks the values, and who may do this.
import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { once, type useAction } from '../action.ts';
import type { DocumentKind } from '../generated/api.ts';
import { refreshed } from '../route.ts';
import { Button, Card } from '../shell/components.tsx';
import { type FieldTexts, Form } from '../shell/form.tsx';
import { deleteDocument, KINDS, saveDocument } from './documents.ts';

interface Props {
  kind: DocumentKind;
  /** The version that is edited. Without it, the form creates a document. */
  etag: string | undefined;
  /** The content, with the name. */
  texts: FieldTexts;
  /** The page to show once it is saved. */
  destination: string;
  onClose: () => void;
  children: ComponentChildren;
}

export function DocumentEditor({ kind, texts, destination, onClose, children, ...props }: Props) {
  // A refresh may bring a newer version than the one that the form began with.
  const [etag, name] = [useSignal(props.etag).value, texts.name ?? ''];
  const save = async () => {
    await saveDocument(kind, name, texts, etag ?? null);
    onClose();
    location.hash = destination;
  };
  const buttons = ({ run, isBusy, problem }: ReturnType<typeof useAction>) => {
    const cancel = () => {
      onClose();
      // Somebody else may have changed it.
      if (problem) refreshed.value++;
    };
    return (
      <>
        <Button onClick={cancel}>Cancel</Button>
        {etag && (
          <Button disabled={isBusy} onClick={once(() => run(() => deleteDocument(kind, name, etag)))}>
            Delete
          </Button>
        )}
      </>
    );
  };
  return (
    <Card title={`${etag ? 'Edit the' : 'New'} ${KINDS[kind].noun}`}>
      <Form submit="Save" onSubmit={save} buttons={buttons}>
        {children}
      </Form>
    </Card>
  );
}
