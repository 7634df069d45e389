// Reads the messages of a language model's span, in the forms that the `gen_ai` conventions have had.
import { type Node, type ParseError, parseTree } from 'jsonc-parser';
import { attribute, type KeyValue, textOf } from '../../api.ts';
import { LOG_MESSAGE, LOG_SEVERITY } from '../../generated/attributes.ts';
import type { SentSpan } from '../whole.ts';
import { eventName } from './events.ts';
import { MESSAGE_EVENT } from './genai.ts';
import { jsonOf, rawText } from './values.ts';

export interface MessagePart {
  kind: 'text' | 'reasoning' | 'tool call' | 'tool result' | 'other';
  /** The name of the tool, or the type of another part. */
  name?: string | undefined;
  /** The ID that ties a tool's result to its call. */
  callId?: string | undefined;
  text: string;
}

export interface Message {
  role: string;
  parts: MessagePart[];
  isOutput: boolean;
  finishReason: string | undefined;
  /** Whether its JSON breaks off, as it does at a limit on the length of attributes. */
  isTruncated: boolean;
}

/** A JSON value with its source, from which numbers are taken with all their digits. */
class Json {
  constructor(
    private readonly source: string,
    private readonly node: Node,
    readonly isValid = true,
  ) {}

  /** As much of an array or object as can be read. Any other text is a string. */
  static parse(source: string): Json {
    const errors: ParseError[] = [];
    try {
      const node = /^\s*(\[\s*[{\]]|\{\s*")/.test(source) && parseTree(source, errors);
      if (node) return new Json(source, node, errors.length === 0);
    } catch {
      // Nested deeper than the stack allows.
    }
    return new Json(source, { type: 'string', value: source, offset: 0, length: source.length });
  }

  get type() {
    return this.node.type;
  }

  /** A string's content, or the source of another value. */
  get text(): string {
    const { type, value, offset, length } = this.node;
    return type === 'string' ? value : this.source.slice(offset, length < 0 ? undefined : offset + length);
  }

  /** The elements of an array; any other value is its only element. */
  get items(): Json[] {
    return this.type === 'array'
      ? (this.node.children ?? []).map(node => new Json(this.source, node))
      : [this];
  }

  /** The first of these fields that is neither missing nor null. */
  get(...keys: string[]): Json | undefined {
    if (this.type !== 'object') return undefined;
    for (const key of keys) {
      const node = this.node.children?.find(({ children }) => children?.[0]?.value === key)?.children?.[1];
      if (node && node.type !== 'null') return new Json(this.source, node);
    }
    return undefined;
  }

  /** What a string holds, if that is valid JSON: older forms nest JSON in strings. */
  get decoded(): Json {
    const inner = this.type === 'string' ? Json.parse(this.text) : this;
    return inner.isValid ? inner : this;
  }
}

function readToolCall(call: Json): MessagePart {
  const target = call.get('function') ?? call;
  const text = target.get('arguments', 'input')?.text ?? '';
  return { kind: 'tool call', name: target.get('name')?.text, callId: call.get('id')?.text, text };
}

function readPart(part: Json): MessagePart {
  const type = part.get('type')?.text;
  if (type === 'tool_call' || type === 'tool_use') return readToolCall(part);
  if (type === 'tool_call_response' || type === 'tool_result') {
    const text = part.get('response', 'result', 'content')?.text ?? '';
    return { kind: 'tool result', callId: part.get('id', 'tool_use_id')?.text, text };
  }
  const text = part.get('content', 'text', 'thinking')?.text ?? part.text;
  if (type === 'reasoning' || type === 'thinking') return { kind: 'reasoning', text };
  return !type || /text$/.test(type)
    ? { kind: 'text', text }
    : { kind: 'other', name: type, text: part.text };
}

/** Content is a list of parts, or else text, which may well be JSON that the model was given. */
function readContent(content: Json | undefined): MessagePart[] {
  if (!content) return [];
  const { type, items } = content.decoded;
  const isParts = type === 'array' && items.some(item => item.get('type', 'text'));
  return isParts ? items.map(readPart) : [{ kind: 'text', text: content.text }];
}

function readMessage(outer: Json, usualRole: string, isOutput: boolean): Message {
  const nested = outer.get('message')?.decoded;
  const message = nested?.type === 'object' ? nested : outer;
  const role = message.get('role')?.text ?? usualRole;
  const content = message.get('content') ?? (nested === message ? undefined : nested);
  const calls = (message.get('tool_calls', 'function_call') ?? outer.get('tool_calls'))?.decoded.items ?? [];
  const callId = message.get('tool_call_id', 'id')?.text;
  const parts: MessagePart[] =
    role === 'tool' && content
      ? [{ kind: 'tool result', callId, text: content.text }]
      : [...(message.get('parts')?.items.map(readPart) ?? readContent(content)), ...calls.map(readToolCall)];
  if (parts.length === 0 && !message.get('role') && message.text !== '{}') parts.push(readPart(message));
  return { role, parts, isOutput, finishReason: outer.get('finish_reason')?.text, isTruncated: false };
}

/** The messages in one attribute, such as `gen_ai.input.messages` or `gen_ai.prompt`. */
function readList(text: string, role: string, isOutput: boolean): Message[] {
  if (!text) return [];
  const root = Json.parse(text);
  const items = (root.get('messages', 'choices') ?? root).items;
  return items.map((item, at) => ({
    ...readMessage(item, role, isOutput),
    isTruncated: !root.isValid && at === items.length - 1,
  }));
}

/** Groups attributes named `PREFIX.N.REST` by N, in its order, and names them `REST`. */
function groupByIndex(pairs: KeyValue[], prefix: string): KeyValue[][] {
  const groups = new Map<number, KeyValue[]>();
  for (const pair of pairs) {
    const [, index, key] =
      (pair.key?.startsWith(prefix) && /^\.(\d+)\.(.+)/.exec(pair.key.slice(prefix.length))) || [];
    if (!key) continue;
    const group = groups.get(Number(index)) ?? [];
    group.push({ ...pair, key });
    groups.set(Number(index), group);
  }
  return [...groups].sort(([a], [b]) => a - b).map(([, group]) => group);
}

const objectOf = (values: KeyValue[]) => Json.parse(jsonOf({ kvlistValue: { values } }));

/** A message whose fields are attributes: those of an event, or of `gen_ai.prompt.N`. */
function readFields(fields: KeyValue[], role: string, isOutput: boolean): Message {
  const own = fields.filter(({ key }) => !key?.includes('.'));
  const message = readMessage(
    objectOf([...own, { key: 'role', value: { stringValue: role } }]),
    role,
    isOutput,
  );
  const legacyCall = fields.flatMap(pair =>
    pair.key?.startsWith('function_call.') ? { ...pair, key: pair.key.slice('function_call.'.length) } : [],
  );
  for (const call of [...groupByIndex(fields, 'tool_calls'), legacyCall]) {
    const named = call.map(pair => ({ ...pair, key: pair.key.replace(/^function\./, '') }));
    if (named.length > 0) message.parts.push(readToolCall(objectOf(named)));
  }
  return message;
}

export function readMessages({ attributes = [], events = [] }: SentSpan): Message[] {
  const all = [...attributes, ...events.flatMap(event => event.attributes ?? [])];
  const text = (key: string) => rawText(attribute(all, `gen_ai.${key}`));
  const ofEvents = events.flatMap(event => {
    const [found, fields] = [MESSAGE_EVENT.exec(eventName(event)), event.attributes ?? []];
    if (!found) return [];
    const [role, isOutput] = [found[1] ?? 'assistant', !found[1]];
    // In a log record, `message` is the whole body. In a span's event, it is a field of the body.
    const recordBody = attribute(fields, LOG_SEVERITY) && attribute(fields, LOG_MESSAGE);
    const body = rawText(attribute(fields, 'gen_ai.event.content') ?? recordBody);
    return body ? readMessage(Json.parse(body), role, isOutput) : readFields(fields, role, isOutput);
  });
  // An instrumentation may write the same messages in several forms; the newest one counts.
  const side = (current: string, older: string, role: string, isOutput: boolean) =>
    [
      () => readList(text(current), role, isOutput),
      () => groupByIndex(all, `gen_ai.${older}`).map(fields => readFields(fields, role, isOutput)),
      () => readList(text(older), role, isOutput),
      () => ofEvents.filter(message => message.isOutput === isOutput),
    ].reduce<Message[]>((found, read) => (found.length > 0 ? found : read()), []);

  const instructions = text('system_instructions');
  const system = { role: 'system', isOutput: false, finishReason: undefined };
  const root = Json.parse(instructions);
  // One for each answer. Some instrumentations write a single one as text, or the list as JSON.
  const reasons = text('response.finish_reasons').match(/[^\s"',[\]]+/g) ?? [];
  const answers = side('output.messages', 'completion', 'assistant', true).map((answer, at) => ({
    ...answer,
    finishReason: answer.finishReason || reasons[at],
  }));
  return [
    ...(instructions ? [{ ...system, parts: readContent(root), isTruncated: !root.isValid }] : []),
    ...side('input.messages', 'prompt', 'user', false),
    ...answers,
  ];
}

const USAGE = {
  'Input tokens': ['input_tokens', 'prompt_tokens'],
  Cached: ['cache_read.input_tokens', 'cache_read_input_tokens', 'input_tokens.cached'],
  'Output tokens': ['output_tokens', 'completion_tokens'],
  Reasoning: ['reasoning.output_tokens', 'reasoning_tokens', 'output_tokens.reasoning'],
};

/** The token counts that the span has, with their labels. */
export function readUsage({ attributes = [], events = [] }: SentSpan): [label: string, count: number][] {
  const all = [...attributes, ...events.flatMap(event => event.attributes ?? [])];
  return Object.entries(USAGE).flatMap(([label, keys]) => {
    const count = keys
      .map(key => textOf(attribute(all, `gen_ai.usage.${key}`)))
      .find(text => /^\d+$/.test(text));
    return count ? [[label, Number(count)]] : [];
  });
}
