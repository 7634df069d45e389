// An input for the name of any attribute that spans have.
import { useId } from 'preact/hooks';
import { useLoad } from '../load.ts';
import { tenant } from '../route.ts';
import { fields } from '../traceql/complete.ts';
import { fieldsOfKey } from '../traceql/keys.ts';

/** The fields of the tenant's spans, once they are known. */
export function useFields(): string[] | undefined {
  return useLoad(`fields|${tenant.value}`, () => fields()).value?.map(({ text }) => text);
}

export function FieldPicker({ label, onPick }: { label: string; onPick: (field: string) => void }) {
  const known = useFields() ?? [];
  const list = useId();
  const pick = ({ currentTarget: input }: { currentTarget: HTMLInputElement }) => {
    const typed = input.value.trim();
    input.value = '';
    if (!typed) return;
    const candidates = [typed, `span.${typed}`, `resource.${typed}`, `event.${typed}`];
    onPick(candidates.find(field => known.includes(field)) ?? fieldsOfKey(typed)[0] ?? typed);
  };
  return (
    <>
      <input class="field-picker" list={list} aria-label={label} placeholder={`${label}…`} onChange={pick} />
      <datalist id={list}>
        {known.map(field => (
          <option key={field} value={field} />
        ))}
      </datalist>
    </>
  );
}
