// As much of a browser as modules touch when they are loaded. Import it first.
function storage() {
  const kept = new Map<string, string>();
  return {
    getItem: (key: string) => kept.get(key) ?? null,
    setItem: (key: string, value: string) => kept.set(key, value),
    removeItem: (key: string) => kept.delete(key),
  };
}

Object.assign(globalThis, {
  location: { hash: '', hostname: 'localhost' },
  addEventListener: () => {},
  innerWidth: 1280,
  matchMedia: () => ({ matches: false, addEventListener: () => {} }),
  document: { documentElement: { dataset: {} }, baseURI: 'http://localhost/clew/' },
  localStorage: storage(),
  sessionStorage: storage(),
});
