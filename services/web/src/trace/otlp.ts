// Span kinds and status codes, as OTLP numbers them.

export const KINDS = ['', 'internal', 'server', 'client', 'producer', 'consumer'];
export const SERVER = 2;
export const CLIENT = 3;
export const PRODUCER = 4;
export const CONSUMER = 5;

export const ERROR = 2;
