// An input for the name of any attribute that spans have.
import { useId } from 'preact/hooks';
import { useLoad } from '../load.ts';
import { tenant } from '../route.ts';
import { Datalist } from '../shell/components.tsx';
import { fields } from '../traceql/complete.ts';
import { fieldOfKey } from '../traceql/keys.ts';

/** The fields of the tenant's spans, once they are known. Of many spans, rare ones may be missing. */
export function useFields(): string[] | undefined {
  return useLoad(`fields|${tenant.value}`, () => fields(undefined, true)).value?.map(({ text }) => text);
}

export function FieldPicker({ label, onPick }: { label: string; onPick: (field: string) => void }) {
  const known = useFields() ?? [];
  const list = useId();
  const pick = async ({ currentTarget: input }: { currentTarget: HTMLInputElement }) => {
    const typed = input.value.trim();
    input.value = '';
    if (!typed) return;
    const candidates = [typed, `span.${typed}`, `resource.${typed}`, `event.${typed}`];
    const found = candidates.find(field => known.includes(field));
    if (found && found !== `span.${typed}`) return onPick(found);
    // The server knows which attributes describe a whole request, and so may be on another span.
    const meant = await fieldOfKey(typed);
    onPick(meant.startsWith('any.') ? meant : (found ?? meant));
  };
  return (
    <>
      <input class="field-picker" list={list} aria-label={label} placeholder={`${label}…`} onChange={pick} />
      <Datalist id={list} values={known.map(field => field.replace(/^span\.(?=\w+[._][\w.]+$)/, ''))} />
    </>
  );
}
