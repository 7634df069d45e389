// Components whose code is loaded when they are first shown.
import { signal } from '@preact/signals';
import type { FunctionComponent } from 'preact';
import { Button, Skeleton } from './components.tsx';

export function lazy<Props extends object>(
  load: () => Promise<FunctionComponent<Props>>,
): FunctionComponent<Props> {
  const state = signal<{ View?: FunctionComponent<Props>; hasFailed?: boolean }>({});
  let isRequested = false;
  return props => {
    if (!isRequested)
      load().then(
        View => {
          state.value = { View };
        },
        () => {
          state.value = { hasFailed: true };
        },
      );
    isRequested = true;
    const { View, hasFailed } = state.value;
    if (View) return <View {...props} />;
    if (!hasFailed) return <Skeleton />;
    return (
      <div class="notice bad" role="alert">
        <span>This part of the page could not be loaded. Clew may have been upgraded.</span>
        <Button onClick={() => location.reload()}>Reload</Button>
      </div>
    );
  };
}
