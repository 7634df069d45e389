// Recognises spans of language models, without the code that reads their messages.
import type { SentSpan } from '../whole.ts';
import { eventName } from './events.ts';

const MESSAGE_ATTRIBUTE =
  /^gen_ai\.((input|output)\.messages$|system_instructions$|(prompt|completion)($|\.\d+\.))/;
export const MESSAGE_EVENT = /^gen_ai\.(?:(system|user|assistant|tool)\.message|choice)$/;

export const isMessageAttribute = (key: string) => MESSAGE_ATTRIBUTE.test(key);

export function hasConversation({ attributes = [], events = [] }: SentSpan): boolean {
  return (
    attributes.some(({ key }) => isMessageAttribute(key) || /^gen_ai\.usage\..*tokens$/.test(key)) ||
    events.some(
      event =>
        MESSAGE_EVENT.test(eventName(event)) || event.attributes?.some(({ key }) => isMessageAttribute(key)),
    )
  );
}
