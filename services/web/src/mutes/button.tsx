// Adds a mute rule, shows one, and removes it.
import { useSignal } from '@preact/signals';
import { once, useAction } from '../action.ts';
import { request } from '../api.ts';
import { sentence } from '../diagnose/diagnosis.ts';
import type { MuteFilter, MuteReport } from '../generated/api.ts';
import { refreshed } from '../route.ts';
import { Button } from '../shell/components.tsx';
import { Alert } from '../shell/notices.tsx';
import { Popover } from '../shell/popover.tsx';
import { When } from '../when.tsx';
import { MuteForm } from './form.tsx';
import { describeFilter, describeRecurrence } from './mutes.ts';

interface MuteButtonProps {
  label?: string;
  title: string;
  /** Without one, the form asks for it. */
  filter?: MuteFilter;
  tenant?: string | undefined;
}

export function MuteButton({ label = 'Mute', title, filter, tenant }: MuteButtonProps) {
  const warnings = useSignal<string[]>([]);
  return (
    <>
      {warnings.value.length > 0 && (
        <span class="warn wrap" role="status">
          {warnings.value.map(warning => sentence(warning)).join(' ')}
        </span>
      )}
      <Popover label={label} title={title}>
        {close => (
          <MuteForm
            {...{ title, filter, tenant }}
            onAdded={rule => {
              warnings.value = rule.warnings ?? [];
              refreshed.value++;
              close();
            }}
          />
        )}
      </Popover>
    </>
  );
}

export function UnmuteButton({ rule, tenant }: { rule: MuteReport; tenant?: string | undefined }) {
  const { run, isBusy, problem } = useAction();
  if (rule.configured) return <span class="faint">In the settings</span>;
  const remove = async () => {
    await request(`api/mutes/${rule.id}`, {}, { method: 'DELETE', ...(tenant && { tenant }) });
    refreshed.value++;
  };
  return (
    <>
      <Button
        title={`Remove the rule for ${describeFilter(rule.filter)}`}
        disabled={isBusy}
        onClick={once(() => run(remove))}
      >
        Unmute
      </Button>
      <Alert class="bad" text={problem} inline />
    </>
  );
}

/** When a recurring rule applies next, or until when it does now. */
export function NextPeriod({ rule: { next_period: period } }: { rule: MuteReport }) {
  if (!period) return null;
  const [start, end] = [Date.parse(period.start), Date.parse(period.end)];
  return (
    <>
      {' · '}
      {start <= Date.now() ? (
        'applies now,'
      ) : (
        <>
          next from <When at={start} />
        </>
      )}{' '}
      to <When at={end} />
    </>
  );
}

export function MuteNotice({ rule, tenant }: { rule: MuteReport; tenant?: string | undefined }) {
  const { filter, end, recurrence, until_worse: untilWorse, author, comment } = rule;
  return (
    <div class="notice">
      <span class="wrap">
        <b>Muted</b> {recurrence && `${describeRecurrence(recurrence)}, `}until <When at={Date.parse(end)} />
        {untilWorse && ', or until it gets worse'}
        {author && `, by ${author}`} ({describeFilter(filter)}){comment && `: ${comment}`}
        <NextPeriod rule={rule} />
      </span>
      <UnmuteButton rule={rule} tenant={tenant} />
    </div>
  );
}
