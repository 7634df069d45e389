// Building blocks of every page. Their styles are in style/components.css.
import type { ComponentChildren } from 'preact';
import { serviceColour } from '../colours.ts';
import type { ScopeLabels } from '../generated/api.ts';
import { serviceHref } from '../route.ts';
import { serviceLabel } from '../scope.ts';
import { dark } from '../settings.ts';

/** What a colour says: failing, worth a look, healthy, or merely notable. */
export type Tone = 'bad' | 'warn' | 'good' | 'info' | 'neutral';

interface PageHeaderProps {
  title: ComponentChildren;
  subtitle?: ComponentChildren;
  /** Controls, shown at the right. */
  children?: ComponentChildren;
}

export function PageHeader({ title, subtitle, children }: PageHeaderProps) {
  return (
    <header class="page-header">
      <div>
        <h1>{title}</h1>
        {subtitle && <p class="faint">{subtitle}</p>}
      </div>
      {children && <div class="toolbar">{children}</div>}
    </header>
  );
}

interface CardProps {
  /** Also names the card for screen readers. */
  title?: string;
  hint?: ComponentChildren;
  actions?: ComponentChildren;
  /** No padding, for a table or list that reaches the edges. */
  flush?: boolean;
  class?: string;
  children: ComponentChildren;
}

export function Card({ title, hint, actions, flush = false, class: extra = '', children }: CardProps) {
  return (
    <section class={`card ${extra}`} aria-label={title}>
      {title && (
        <header class="card-header">
          <h2>{title}</h2>
          {hint && <span class="faint">{hint}</span>}
          {actions && <div class="toolbar">{actions}</div>}
        </header>
      )}
      <div class={flush ? 'card-body flush' : 'card-body'}>{children}</div>
    </section>
  );
}

export function Badge(props: { tone?: Tone; title?: string; children: ComponentChildren }) {
  return (
    <span class={`badge tone-${props.tone ?? 'neutral'}`} title={props.title}>
      {props.children}
    </span>
  );
}

interface StatProps {
  label: string;
  value: ComponentChildren;
  hint?: ComponentChildren;
  tone?: Tone;
}

/** A headline figure. Several go into an element of the class `stats`. */
export function Stat({ label, value, hint, tone = 'neutral' }: StatProps) {
  return (
    <div class={`stat tone-${tone}`}>
      <span class="stat-label">{label}</span>
      <b class="stat-value">{value}</b>
      {hint && <small>{hint}</small>}
    </div>
  );
}

/** A labelled value in a `<dl class="fact-list">`. */
export function Fact({ label, children }: { label: string; children: ComponentChildren }) {
  return (
    <>
      <dt>{label}</dt>
      <dd>{children}</dd>
    </>
  );
}

interface TabsProps<T extends string> {
  label: string;
  tabs: Record<T, ComponentChildren>;
  selected: T;
  onSelect: (tab: T) => void;
}

export function Tabs<T extends string>({ label, tabs, selected, onSelect }: TabsProps<T>) {
  const keys = Object.keys(tabs) as T[];
  const move = (event: KeyboardEvent & { currentTarget: HTMLElement }) => {
    const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (!step) return;
    event.stopPropagation();
    const next = (keys.indexOf(selected) + step + keys.length) % keys.length;
    onSelect(keys[next] ?? selected);
    event.currentTarget.querySelectorAll('button')[next]?.focus();
  };
  return (
    <div class="tab-list" role="tablist" aria-label={label} onKeyDown={move}>
      {keys.map(key => (
        <button
          type="button"
          role="tab"
          key={key}
          aria-selected={key === selected}
          tabIndex={key === selected ? 0 : -1}
          onClick={() => onSelect(key)}
        >
          {tabs[key]}
        </button>
      ))}
    </div>
  );
}

/** Stands in for content that is loading: lines of text, or one block of a height in pixels. */
export function Skeleton({ lines = 3, height }: { lines?: number; height?: number }) {
  return (
    <div class="skeleton" role="status" aria-label="Loading">
      {height ? (
        <i style={{ height: `${height}px` }} />
      ) : (
        Array.from({ length: lines }, (_, at) => <i key={at} />)
      )}
    </div>
  );
}

/** The name of a service with its colour; it links to the service's page unless it is `plain`. */
export function ServiceName({
  name,
  scope,
  plain = false,
}: {
  name: string;
  scope?: ScopeLabels | undefined;
  plain?: boolean;
}) {
  const label = serviceLabel(name, scope);
  const content = (
    <>
      <i style={{ background: serviceColour(name, dark.value) }} />
      <span>{label}</span>
    </>
  );
  return plain ? (
    <span class="service-name" title={label}>
      {content}
    </span>
  ) : (
    <a class="service-name" title={label} href={serviceHref(name, scope)}>
      {content}
    </a>
  );
}
