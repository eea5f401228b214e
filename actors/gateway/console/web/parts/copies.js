// The copies of /v1/copies, in words. A `condition` is the state and cause of a copy, or of one of its contracts or tables.
import { get } from '../api.js';
import { duration, shortList, t } from '../format.js';
import { live, now, useEvent, useLive, useLoad } from '../live.js';
import { to } from '../routes.js';
import { html } from '../ui.js';
import { Badge, Detail } from './basics.js';
import { Icon } from './icons.js';
import { PartyName } from './party.js';
import { isolated, loadTables, Name, titleOf } from './values.js';

const pauseMs = 4000;
const timeoutMs = 10000;
const maxAgeMs = 60000;
const titlesPauseMs = 30000;
const maxNamed = 4;

// Several parts of one screen need the copies, so they share a request.
let request;
const loadCopies = () => (request ??= get('/v1/copies', {}, { timeoutMs }).finally(() => (request = null)));

/**
 * As useLoad, but it also loads without a block, because silence causes none. `current` is the response only while it can be
 * trusted. After a failure, or in a tab that was hidden for long, the last response could show a dead copy as in sync.
 */
export function useCopies() {
  const { stale } = useLive();
  const loaded = useLoad(loadCopies, undefined, pauseMs);
  useEvent('mesh', loaded.refresh);
  const isCurrent = loaded.data && !loaded.error && !stale && now() - loaded.data.now_ms < maxAgeMs;
  return { ...loaded, current: isCurrent ? loaded.data : undefined, isLoading: !loaded.data && !loaded.error };
}

export const toCopy = ({ party, kind, name }) => to(['copy', party, kind, name]);
export const isInSync = ({ state }) => state === 'in_sync';
export const toneOfCopy = (condition) => (isInSync(condition) ? 'good' : condition.needs_person ? 'bad' : 'warn');

/** A few words for a badge, such as "3 rows differ". `nowMs` is that of the response. */
export function conditionText({ state, count, since_ms }, nowMs) {
  if (state === 'differing' && count) return t('copy.state.differing.count', { n: count });
  if (state === 'behind' && since_ms) return t('copy.state.behind.time', { time: duration(nowMs - since_ms) });
  return t(`copy.state.${state}`);
}

export const causeText = ({ cause }) => t(`copy.cause.${cause}`);
export const nameOfCopy = ({ kind, name }) => t(`copy.kind.${kind}`, { name: isolated(name) });
/** The conditions of its tables. A contract whose tables the node does not list stands for them, and has no `table`. */
export const tablesOf = (copy) => copy.contracts.flatMap((contract) => (contract.tables.length ? contract.tables : [contract]));
export const Condition = ({ of, nowMs }) => html`<${Badge} tone=${toneOfCopy(of)}>${conditionText(of, nowMs)}<//>`;

/** Returns a function from the name of a table to its label. The name serves until the labels are there, so that no trouble waits for them. */
export function useTableTitles() {
  const { data: tableOf } = useLoad(loadTables, undefined, titlesPauseMs);
  return (name) => (tableOf ? titleOf(tableOf(name)) : name);
}

/** In place of the copies, while useCopies has no current ones. */
export const NoCurrentCopies = ({ from: { isLoading, error } }) => html`
  <section class="glance ${isLoading ? 'plain' : 'warn'}" aria-busy=${isLoading}>
    <div class="summary">
      <${Icon} name=${isLoading ? 'plain' : 'warn'} />
      ${
        isLoading
          ? html`<p>${t('loading')}</p>`
          : html`
        <div role="alert"><h2>${t('copies.unknown')}</h2><p>${t('copies.unknown.hint')}</p><${Detail} text=${error?.message} /></div>`
      }
    </div>
  </section>`;

function TroubleLine({ href, party, what, note, condition, nowMs }) {
  const { since_ms, state } = condition;
  return html`
    <a class="line trouble ${toneOfCopy(condition)}" href=${href}>
      <${Icon} name=${toneOfCopy(condition)} />
      <span class="grow"><b><${PartyName} name=${party} /></b> ${what}<small>${note}</small></span>
      <span class="condition">
        <${Condition} of=${condition} nowMs=${nowMs} />
        ${since_ms && state !== 'behind' && html`<small>${t('copy.for', { time: duration(nowMs - since_ms) })}</small>`}
      </span>
    </a>`;
}

/** Who, what is wrong, which data, and since when. `titleOfTable` comes from useTableTitles. */
export function CopyLine({ copy, nowMs, titleOfTable }) {
  const titles = tablesOf(copy)
    .filter(({ cause }) => cause === copy.cause)
    .map(({ table, contract }) => isolated(contract ?? titleOfTable(table)));
  const note = html`${nameOfCopy(copy)} · <${Name}>${shortList(titles, maxNamed)}<//>`;
  return html`<${TroubleLine} href=${toCopy(copy)} party=${copy.party} what=${causeText(copy)} note=${note} condition=${copy} nowMs=${nowMs} />`;
}

/** For several copies whose only known trouble is that their node is silent. */
export function SilentNodeLine({ copies, nowMs }) {
  const [first] = copies;
  const link = live.mesh?.nodes.find(({ node, up }) => node === first.node && !up);
  const parties = [...new Set(copies.map(({ party }) => party))];
  return html`
    <${TroubleLine} href=${to(['partner', first.node])} party=${first.node} what=${t('copies.of_silent_node', { n: copies.length })}
      note=${shortList(parties, maxNamed)} condition=${{ ...first, since_ms: link?.since_ms || undefined }} nowMs=${nowMs} />`;
}
