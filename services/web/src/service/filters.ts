// TraceQL conditions for the spans of a service, and for the calls to a server that sends no spans. The latter
// follow the order in which the span metrics name such a server (libs/rollup/src/builder/peer.rs).
import type { NodeRef } from '../map/graph.ts';
import { quote } from '../traceql/syntax.ts';

export const SERVICE_FIELD = 'resource.service.name';
export const CALLER_FIELD = 'parent.resource.service.name';
export const HANDLED = '(kind = server || kind = consumer)';
export const QUEUE_NAME_FIELDS = ['span.messaging.destination.template', 'span.messaging.destination.name'];

const PEER_FIELDS = ['span.service.peer.name', 'span.peer.service'];
const DATABASE_FIELDS = ['span.db.namespace', 'span.db.name'];
const DATABASE_SYSTEM_FIELDS = ['span.db.system.name', 'span.db.system'];
const ADDRESS_FIELDS = ['span.server.address', 'span.net.peer.name'];
/** Diagnose also knows these names from earlier conventions. */
const OLD_QUEUE_FIELDS = [
  'span.messaging.source.name',
  'span.messaging.destination',
  'span.message_bus.destination',
];
const MESSAGING_SYSTEM_FIELD = 'span.messaging.system';
const TEMPORARY_QUEUE = '(temporary)';
const TEMPORARY_FLAGS = ['destination.temporary', 'destination.anonymous', 'temp_destination'];
const TEMPORARY_PATTERN = String.raw`(amq\.gen-|amq\.rabbitmq\.reply-to|_INBOX\.|temp-(queue|topic)://|spring\.gen-).*`;
/** A longer list of services is left out of a query, where it only saves work. */
const SERVICES_LISTED_MAX = 30;

export const equals = (field: string, value: string) => `${field} = ${quote(value)}`;
export const allOf = (...conditions: string[]) => conditions.filter(Boolean).join(' && ');
/** `&&` binds no tighter than `||` in TraceQL, so an alternative that has one needs parentheses. */
export const anyOf = (...conditions: string[]) =>
  `(${conditions.map(each => (each.includes(' && ') ? `(${each})` : each)).join(' || ')})`;
export const escapeRegex = (text: string) => text.replace(/[\\.+*?()|[\]{}^$]/g, '\\$&');

const lacks = (fields: string[]) => allOf(...fields.map(field => `${field} = nil`));
const hasAny = (fields: string[]) => anyOf(...fields.map(field => `${field} != nil`));

/** The first of the fields that a span has is `name`. If it has none, `otherwise` decides. */
function firstIs([field, ...others]: string[], name: string, otherwise = ''): string {
  if (field === undefined) return otherwise;
  const rest = firstIs(others, name, otherwise);
  return rest ? anyOf(equals(field, name), allOf(lacks([field]), rest)) : equals(field, name);
}

export function ofServices(names: string[]): string {
  const distinct = [...new Set(names)];
  if (distinct.length === 0 || distinct.length > SERVICES_LISTED_MAX) return '';
  return anyOf(...distinct.map(name => equals(SERVICE_FIELD, name)));
}

function databaseFilter(name: string): string {
  // A number, or the caller's own name, does not identify a database.
  const isVague = anyOf(
    ...DATABASE_FIELDS.flatMap(field => [`${field} =~ "[0-9]+"`, `${field} = ${SERVICE_FIELD}`]),
  );
  const isNamed = anyOf(
    allOf(firstIs(DATABASE_FIELDS, name), `${SERVICE_FIELD} != ${quote(name)}`),
    firstIs(ADDRESS_FIELDS, name),
    allOf(
      firstIs(DATABASE_SYSTEM_FIELDS, name),
      anyOf(lacks(DATABASE_FIELDS), allOf(isVague, lacks(ADDRESS_FIELDS))),
    ),
    allOf(firstIs(DATABASE_FIELDS, name), lacks([...DATABASE_SYSTEM_FIELDS, ...ADDRESS_FIELDS])),
  );
  return allOf(
    'kind = client',
    hasAny([...DATABASE_FIELDS, ...DATABASE_SYSTEM_FIELDS]),
    firstIs(PEER_FIELDS, name, isNamed),
  );
}

function queueFilter(name: string): string {
  if (name === TEMPORARY_QUEUE) {
    const flags = TEMPORARY_FLAGS.map(flag => `span.messaging.${flag} = true`);
    return anyOf(...flags, `span.messaging.destination.name =~ ${quote(TEMPORARY_PATTERN)}`);
  }
  return anyOf(
    firstIs([...QUEUE_NAME_FIELDS, MESSAGING_SYSTEM_FIELD], name),
    ...OLD_QUEUE_FIELDS.map(field => equals(field, name)),
    allOf(firstIs(PEER_FIELDS, name), hasAny([...QUEUE_NAME_FIELDS, MESSAGING_SYSTEM_FIELD])),
  );
}

/** Some libraries send messages in client spans, but also receive them in those. */
const SENDS = anyOf(
  'kind = producer',
  allOf(
    'kind = client',
    anyOf('span.messaging.operation.type = "send"', 'span.messaging.operation = "publish"'),
  ),
);

export const consumerFilter = (queue: string) => allOf('kind = consumer', queueFilter(queue));

/** The spans that measure the requests to a node. */
export function requestFilter({ kind, name }: NodeRef): string {
  switch (kind) {
    case 'service':
      return allOf(equals(SERVICE_FIELD, name), HANDLED);
    case 'database':
      return databaseFilter(name);
    case 'queue':
      return allOf(SENDS, queueFilter(name));
    case 'host':
      return allOf(
        '(kind = client || kind = producer)',
        firstIs([...PEER_FIELDS, ...ADDRESS_FIELDS], name),
        lacks([...DATABASE_FIELDS, ...DATABASE_SYSTEM_FIELDS, ...QUEUE_NAME_FIELDS, MESSAGING_SYSTEM_FIELD]),
      );
  }
}

/** The spans of the calls from one node to another. */
export function callFilter(from: NodeRef, to: NodeRef): string {
  if (from.kind === 'queue') return allOf(equals(SERVICE_FIELD, to.name), consumerFilter(from.name));
  if (to.kind !== 'service') return allOf(equals(SERVICE_FIELD, from.name), requestFilter(to));
  return anyOf(
    allOf(equals(SERVICE_FIELD, to.name), equals(CALLER_FIELD, from.name)),
    // Calls that never arrived.
    allOf(equals(SERVICE_FIELD, from.name), firstIs([...PEER_FIELDS, ...ADDRESS_FIELDS], to.name)),
  );
}
