// All mute rules of the tenant, and a form for maintenance windows.
import { useLoad } from '../load.ts';
import { tenant } from '../route.ts';
import { Badge, Card } from '../shell/components.tsx';
import { Failure } from '../shell/notices.tsx';
import { When } from '../when.tsx';
import { MuteButton, NextPeriod, UnmuteButton } from './button.tsx';
import { describeFilter, describeRecurrence, hasBegun, loadMutes } from './mutes.ts';

export function MutesCard() {
  const { value: rules, error } = useLoad(tenant.value, loadMutes);
  const add = <MuteButton label="Add a rule" title="Mute what matches" />;
  return (
    <Card title="Mute rules" hint={rules?.length === 0 && 'none'} actions={add} flush>
      {error && <Failure error={error} />}
      <ul class="item-list">
        {rules?.map(rule => (
          <li key={rule.id} class="item">
            <span class="item-text">
              <b class="wrap">{describeFilter(rule.filter)}</b>
              <small class="wrap">
                {rule.recurrence && `${describeRecurrence(rule.recurrence)}, `}
                {!hasBegun(rule) && (
                  <>
                    <Badge>planned</Badge> from <When at={Date.parse(rule.start)} />{' '}
                  </>
                )}
                until <When at={Date.parse(rule.end)} />
                {rule.until_worse && ', or until it gets worse'}
                <NextPeriod rule={rule} />
                {rule.author && ` · ${rule.author}`}
                {rule.comment && ` · ${rule.comment}`}
              </small>
            </span>
            <UnmuteButton rule={rule} />
          </li>
        ))}
      </ul>
    </Card>
  );
}
