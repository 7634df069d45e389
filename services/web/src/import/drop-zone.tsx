// Takes files that are dropped anywhere on the page.
import { signal } from '@preact/signals';
import { importFiles, shiftToNow } from './imports.ts';

/** How many elements the drag has entered and not yet left. */
const entered = signal(0);
const isOverShift = signal(false);

const hasFiles = (event: DragEvent) => event.dataTransfer?.types.includes('Files') ?? false;
const aimsAtShift = (event: DragEvent) =>
  event.target instanceof Element && event.target.matches('.drop-shift');

addEventListener('dragenter', event => {
  if (hasFiles(event)) entered.value++;
});
addEventListener('dragleave', event => {
  if (hasFiles(event)) entered.value = Math.max(0, entered.value - 1);
});
addEventListener('dragover', event => {
  if (!hasFiles(event)) return;
  // Otherwise the browser opens the file.
  event.preventDefault();
  isOverShift.value = aimsAtShift(event);
});
addEventListener('drop', event => {
  if (!hasFiles(event)) return;
  event.preventDefault();
  entered.value = 0;
  importFiles([...(event.dataTransfer?.files ?? [])], shiftToNow.value || aimsAtShift(event));
});

export function DropZone() {
  if (entered.value === 0) return null;
  const shifts = shiftToNow.value || isOverShift.value;
  return (
    <div class="drop-zone">
      {!shiftToNow.value && <div class={shifts ? '' : 'active'}>Drop to import traces</div>}
      <div class={shifts ? 'drop-shift active' : 'drop-shift'}>
        Drop here to shift their timestamps to now
      </div>
    </div>
  );
}
