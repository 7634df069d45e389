// Back and Forward return to where the page was scrolled. The browser cannot do that: the content arrives later.

const USER_INPUT = ['wheel', 'touchstart', 'pointerdown', 'keydown'];

/** A key for the current history entry, which is kept in the entry. */
function entryKey(): number {
  if (!history.state?.key) history.replaceState({ ...history.state, key: Math.random() }, '');
  return history.state.key;
}

const pathOf = (url: string) => url.split('#')[1]?.split('?')[0];

export function restoreScrollOnNavigation(): void {
  history.scrollRestoration = 'manual';
  const positions = new Map<number, number>();
  let current = entryKey();
  let target = 0;
  // Follows the page as it grows, until the viewer takes over.
  const observer = new ResizeObserver(() => scrollTo(0, target));
  for (const type of USER_INPUT) addEventListener(type, () => observer.disconnect(), { passive: true });

  const navigate = ({ oldURL, newURL }: HashChangeEvent) => {
    observer.disconnect();
    current = entryKey();
    const position = positions.get(current);
    if (position) {
      target = position;
      observer.observe(document.body);
    } else if (position === 0 || pathOf(oldURL) !== pathOf(newURL)) {
      scrollTo(0, 0);
    }
  };
  // This event comes before the router replaces the page, which changes the position.
  addEventListener('popstate', () => positions.set(current, scrollY));
  addEventListener('hashchange', navigate);
}
