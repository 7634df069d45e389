// State that a button switches on and off.
import { useState } from 'preact/hooks';

export function useToggle(initial = false): [isOn: boolean, toggle: () => void] {
  const [isOn, setOn] = useState(initial);
  return [isOn, () => setOn(was => !was)];
}
