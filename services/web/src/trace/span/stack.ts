// Splits a stack trace of Java, .NET, Node, Python or Go into what is shown and what is folded.

export interface StackBlock {
  /** Messages, such as `Caused by: …`, are never folded. */
  kind: 'message' | 'frames' | 'folded';
  /** Messages have one entry. A frame of Python or Go has several lines. */
  entries: string[];
}

/** Of each run of frames, this many innermost ones are shown, and the first one of the application. */
const INNERMOST = 3;

const FRAME = /^\s+at \S|^at \S+\(|^\s*\.\.\. \d+ (more|common frames)|^\s*--- End of /;
const PYTHON_FRAME = /^[\s|]+File ".*", line \d+/;
const PYTHON_SOURCE = /^(\s*\|)? {4}/;
const GO_LOCATION = /^\s+\S.*\.(go|s):\d+/;
const LIBRARY = new RegExp(
  [
    /^\s*at (java|javax|jakarta|jdk|sun|kotlinx?|scala|reactor|System|Microsoft)\./,
    /^\s*at (org\.(springframework|apache|hibernate|eclipse)|io\.(netty|grpc|opentelemetry)|com\.(sun|zaxxer))\./,
    /node_modules|node:|(site|dist)-packages|\/lib\/python\d|\/pkg\/mod\/|\/go\/src\/(runtime|net)\//,
    /^\s*(\.\.\.|---) /,
  ]
    .map(({ source }) => source)
    .join('|'),
);

function* readEntries(text: string): Generator<{ isFrame: boolean; text: string }> {
  const lines = text.trimEnd().split(/\r?\n/);
  for (let at = 0; at < lines.length;) {
    const line = lines[at] ?? '';
    let end = at + 1;
    const isPython = PYTHON_FRAME.test(line);
    const isGo = !isPython && /^\S/.test(line) && GO_LOCATION.test(lines[end] ?? '');
    if (isGo) end++;
    while (
      isPython &&
      PYTHON_SOURCE.test(lines[end] ?? '') &&
      !PYTHON_FRAME.test(lines[end] ?? '') &&
      !/^\s*\| \S/.test(lines[end] ?? '')
    )
      end++;
    yield { isFrame: isPython || isGo || FRAME.test(line), text: lines.slice(at, end).join('\n') };
    at = end;
  }
}

function foldFrames(frames: string[]): StackBlock[] {
  const innermostFirst = [...frames.keys()];
  if (PYTHON_FRAME.test(frames[0] ?? '')) innermostFirst.reverse();
  const own = innermostFirst.find(at => !LIBRARY.test(frames[at] ?? ''));
  const shown = new Set([...innermostFirst.slice(0, INNERMOST), own]);
  const blocks: StackBlock[] = [];
  frames.forEach((frame, at) => {
    const kind = shown.has(at) ? 'frames' : 'folded';
    const last = blocks.at(-1);
    if (last?.kind === kind) last.entries.push(frame);
    else blocks.push({ kind, entries: [frame] });
  });
  return blocks.map(block => (block.entries.length === 1 ? { ...block, kind: 'frames' } : block));
}

/** Nothing unless the text has at least two frames. */
export function foldStack(text: string): StackBlock[] | undefined {
  const runs: { isFrame: boolean; entries: string[] }[] = [];
  let frames = 0;
  for (const { isFrame, text: entry } of readEntries(text)) {
    const last = runs.at(-1);
    if (last?.isFrame === isFrame) last.entries.push(entry);
    else runs.push({ isFrame, entries: [entry] });
    if (isFrame) frames++;
  }
  if (frames < 2) return undefined;
  return runs.flatMap(({ isFrame, entries }) =>
    isFrame ? foldFrames(entries) : [{ kind: 'message' as const, entries: [entries.join('\n').trim()] }],
  );
}

const JVM_LOCATION = /^\s*at (?:[^\s(]*\/)?((?:[\w$]+\.)*)[\w$]+\.[^.(\s]+\(([\w$-]+\.\w+):(\d+)\)/;
/** The path and the line in a frame of Python, Go, .NET and Node. */
const LOCATIONS = [
  /^[\s|]+File "(.*)", line (\d+)/,
  /\n\s+(\S.*\.go):(\d+)/,
  /\) in (.+):line (\d+)/,
  /^\s*at (?:[^(]*\(|async )?(?:file:\/\/)?(.+):(\d+):\d+\)?$/,
];

/** Where a frame is in the source. The JVM prints no path, so its package stands for the directory. */
export function parseFrame(frame: string): { path: string; line: string; isLibrary: boolean } | undefined {
  const text = frame.slice(0, 1_000);
  const [, directory, file, jvmLine] = JVM_LOCATION.exec(text) ?? [];
  const [, path, line] = file
    ? ['', directory?.replaceAll('.', '/') + file, jvmLine]
    : (LOCATIONS.map(location => location.exec(text)).find(Boolean) ?? []);
  return path && line ? { path: path.replaceAll('\\', '/'), line, isLibrary: LIBRARY.test(text) } : undefined;
}
