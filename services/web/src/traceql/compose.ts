// Combines TraceQL conditions, such as the filters that the server gives to services and calls.
import { SERVICE_NAME } from '../generated/attributes.ts';
import { quote } from './syntax.ts';

export const SERVICE_FIELD = `resource.${SERVICE_NAME}`;

export const inScope = (scope: string, attributes: string[]) => attributes.map(name => `${scope}.${name}`);
export const equals = (field: string, value: string) => `${field} = ${quote(value)}`;
/** TraceQL refuses `= nil` for this field. */
export const ofService = (name: string) => (name ? equals(SERVICE_FIELD, name) : `!(${SERVICE_FIELD} != "")`);
export const allOf = (...conditions: string[]) => conditions.filter(Boolean).join(' && ');
/** `&&` binds no tighter than `||` in TraceQL, so an alternative that has one needs parentheses. */
export const anyOf = (...conditions: string[]) =>
  `(${conditions.map(each => (each.includes(' && ') ? `(${each})` : each)).join(' || ')})`;
export const escapeRegex = (text: string) => text.replace(/[\\.+*?()|[\]{}^$]/g, '\\$&');
