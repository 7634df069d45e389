// Building blocks of every page. Their styles are in style/components.css.
import type { Signal } from '@preact/signals';
import type { ComponentChildren, ComponentProps } from 'preact';
import { serviceColour } from '../colours.ts';
import type { LinkedCount, ScopeLabels } from '../generated/api.ts';
import { figureHref, serviceHref } from '../route.ts';
import { serviceLabel } from '../scope.ts';
import { dark } from '../settings.ts';
import { Icon, type IconName } from './icon.tsx';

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

/** A button that does not submit the form around it. */
export function Button(props: ComponentProps<'button'>) {
  return <button type="button" {...props} />;
}

export function IconButton({ icon, ...props }: ComponentProps<'button'> & { icon: IconName }) {
  return (
    <Button {...props}>
      <Icon name={icon} />
    </Button>
  );
}

interface SegmentedProps<T extends string> {
  /** The label of each value. */
  options: Record<T, string>;
  selected: string;
  onSelect: (value: T) => void;
}

/** A row of buttons of which one is pressed. */
export function Segmented<T extends string>({ options, selected, onSelect }: SegmentedProps<T>) {
  return (
    <div class="segmented">
      {(Object.keys(options) as T[]).map(value => (
        <Button key={value} aria-pressed={value === selected} onClick={() => onSelect(value)}>
          {options[value]}
        </Button>
      ))}
    </div>
  );
}

/** The options of a `<select>` whose values are their own labels. */
export const optionsOf = (values: string[]) =>
  values.map(value => (
    <option key={value} value={value}>
      {value}
    </option>
  ));

/** What an input with this `list` suggests. */
export function Datalist({ id, values }: { id: string; values: string[] }) {
  return (
    <datalist id={id}>
      {values.map(value => (
        <option key={value} value={value} />
      ))}
    </datalist>
  );
}

/** The props of an input whose text is a signal. */
export const bindText = (text: Signal<string>) => ({
  value: text.value,
  onInput: (event: { currentTarget: HTMLInputElement }) => {
    text.value = event.currentTarget.value;
  },
});

/** The props of a checkbox whose state is a signal. */
export const bindChecked = (isChecked: Signal<boolean>) => ({
  checked: isChecked.value,
  onChange: (event: { currentTarget: HTMLInputElement }) => {
    isChecked.value = event.currentTarget.checked;
  },
});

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
        <Button
          role="tab"
          key={key}
          aria-selected={key === selected}
          tabIndex={key === selected ? 0 : -1}
          onClick={() => onSelect(key)}
        >
          {tabs[key]}
        </Button>
      ))}
    </div>
  );
}

type SkeletonProps = { lines?: number; height?: number };

/** Stands in for content that is loading: lines of text, or one block of a height in pixels. */
export function Skeleton({ lines = 3, height }: SkeletonProps) {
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

export function SkeletonCard(props: SkeletonProps) {
  return (
    <Card>
      <Skeleton {...props} />
    </Card>
  );
}

interface NameTagProps {
  title: string;
  link: string | undefined;
  children: ComponentChildren;
}

/** The name of a service, database, queue or host after its symbol. */
export function NameTag({ title, link, children }: NameTagProps) {
  const props = { class: 'service-name', title, children };
  return link ? <a {...props} href={link} /> : <span {...props} />;
}

/** The name of a service with its colour; it links to the service's page unless it is `plain`. */
export function ServiceName(props: { name: string; scope?: ScopeLabels | undefined; plain?: boolean }) {
  const { name, scope, plain } = props;
  const label = serviceLabel(name, scope);
  return (
    <NameTag title={label} link={plain ? undefined : serviceHref(name, scope)}>
      <i style={{ background: serviceColour(name, dark.value) }} />
      <span>{label}</span>
    </NameTag>
  );
}

/** A figure that links to its spans, if the server has named them. */
export function FigureLink({ of, children }: { of: LinkedCount | undefined; children: ComponentChildren }) {
  return of ? <a href={figureHref(of)}>{children}</a> : <span>{children}</span>;
}
