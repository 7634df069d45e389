// What `/status/cluster` answers, and what of it needs attention.
import type { ClusterNode, ClusterStatus, NodeDisk } from '../generated/api.ts';

/** A disk with less room is a problem. */
const ROOM_MIN = 0.1;

/** How much of a disk is in use. */
export const usedOf = ({ size_bytes: size, available_bytes: free }: NodeDisk) =>
  size > 0 ? 1 - free / size : 0;

/** Clocks that are further apart make trouble. */
const CLOCK_SECONDS_MAX = 10;

export function problemsOf({
  metastore,
  clocks,
  nodes,
  shards,
}: Pick<ClusterStatus, 'metastore' | 'clocks' | 'nodes' | 'shards'>): string[] {
  const problems: string[] = [];
  const names = (found: ClusterNode[]) => found.map(({ node }) => node).join(', ');
  const silent = nodes.filter(({ alive, leaving }) => !alive && !leaving);
  const wrong = nodes.filter(({ clock_ahead_seconds: ahead }) => Math.abs(ahead ?? 0) > CLOCK_SECONDS_MAX);
  const lost = shards.filter(({ health }) => health === 'lost').length;
  const ill = shards.filter(({ healthy }) => !healthy).length - lost;
  if (!metastore.leader) problems.push('The metastore has no leader: nothing can be flushed.');
  if (silent.length > 0) problems.push(`Not answering: ${names(silent)}.`);
  if (lost > 0) problems.push(`${lost} shards have no leader: their newest spans cannot be read or written.`);
  if (ill > 0) problems.push(`${ill} shards are moving or miss a replica.`);
  if (wrong.length > 0) problems.push(`The clock is wrong on ${names(wrong)}.`);
  const full = nodes.filter(({ disk }) => disk && usedOf(disk) > 1 - ROOM_MIN);
  if (full.length > 0) problems.push(`The disk is nearly full on ${names(full)}.`);
  if (clocks && !clocks.agreed && !clocks.alone) {
    problems.push('The metastore does not trust its clock: nothing expires. See `clew cluster trust-clock`.');
  }
  return problems;
}
