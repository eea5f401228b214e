// The copies of /v1/copies, in words. A `condition` is the state and cause of a copy, or of one of its contracts or tables.
import { get } from '../api.js';
import { duration, t } from '../format.js';
import { now, useEvent, useLive, useLoad } from '../live.js';
import { to } from '../routes.js';

const pauseMs = 4000;
const timeoutMs = 10000;
const maxAgeMs = 60000;

// Several parts of one screen need the copies, so they share a request.
let request;
const loadCopies = () => (request ??= get('/v1/copies', {}, { timeoutMs }).finally(() => (request = null)));

/**
 * As useLoad, but it also loads without a block, because silence causes none. `current` is the response only while it can be
 * trusted. After a failure, or in a tab that was hidden for long, the last response could show a dead copy as in step.
 */
export function useCopies() {
  const { stale } = useLive();
  const loaded = useLoad(loadCopies, undefined, pauseMs);
  useEvent('mesh', loaded.refresh);
  const isCurrent = loaded.data && !loaded.error && !stale && now() - loaded.data.now_ms < maxAgeMs;
  return { ...loaded, current: isCurrent ? loaded.data : undefined, isLoading: !loaded.data && !loaded.error };
}

export const toCopy = ({ party, kind, name }) => to(['copy', party, kind, name]);
export const isInStep = ({ state }) => state === 'in_step';
export const toneOfCopy = (condition) => (isInStep(condition) ? 'good' : condition.needs_person ? 'bad' : 'warn');

/** A few words for a badge, such as "3 rows differ". `nowMs` is that of the response. */
export function conditionText({ state, count, since_ms }, nowMs) {
  if (state === 'differing' && count) return t('copy.state.differing.count', { n: count });
  if (state === 'behind' && since_ms) return t('copy.state.behind.time', { time: duration(nowMs - since_ms) });
  return t(`copy.state.${state}`);
}
