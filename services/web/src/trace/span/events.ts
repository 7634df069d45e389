// The name and the message of an event or a log record. The server's list of logs has the same rules.
import { attribute, type KeyValue } from '../../api.ts';
import { EVENT_NAME, LOG_LEVEL, LOG_MESSAGE } from '../../generated/attributes.ts';
import type { SentEvent } from '../whole.ts';
import { firstText, jsonOf, rawText } from './values.ts';

const UNNAMED = 'log';

/** Some SDKs have no field for the name of an event, and use an attribute. */
export const eventName = ({ name = '', attributes }: SentEvent) =>
  name && name !== UNNAMED ? name : firstText(attributes, EVENT_NAME) || name;

/** `Order {OrderId} was declined` with its values. Without any, the braces are not those of a template. */
function renderTemplate(template: string, attributes: KeyValue[]): string {
  let hasValue = false;
  const message = template.replace(/\{\{|\}\}|\{([^{},:]{1,128})(?:[,:][^}]{0,64})?\}/g, (found, name) => {
    if (!name) return found.charAt(0);
    const value = attribute(attributes, name) ?? attribute(attributes, name.replace(/^[@$]/, ''));
    hasValue ||= value !== undefined;
    return value ? rawText(value) : found;
  });
  return hasValue ? message : template;
}

/** The body with its values. Without one, it is the name of the event, or else the fields that were logged. */
export function logMessage(event: SentEvent): string {
  const { attributes = [] } = event;
  const [body, name] = [attribute(attributes, LOG_MESSAGE), eventName(event)];
  if (body?.stringValue) return renderTemplate(body.stringValue, attributes);
  const text = [name !== UNNAMED && name, rawText(body)].filter(Boolean).join(' ');
  const values = attributes.filter(({ key }) => key !== LOG_LEVEL && !key?.startsWith('log.'));
  return text || (values.length > 0 ? jsonOf({ kvlistValue: { values } }) : '');
}
