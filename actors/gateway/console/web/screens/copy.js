// One copy: what is wrong with it, who must act, and how.
import { duration, t, time } from '../format.js';
import { isGuest, live } from '../live.js';
import { Shell } from '../parts/admin.js';
import { Card, Empty, Facts, Line, Page, Table, withCode } from '../parts/basics.js';
import {
  causeText,
  Condition,
  isInSync,
  nameOfCopy,
  NoCurrentCopies,
  tablesOf,
  toneOfCopy,
  useCopies,
  useTableTitles,
} from '../parts/copies.js';
import { Icon } from '../parts/icons.js';
import { AccountName, PartyName } from '../parts/party.js';
import { Name } from '../parts/values.js';
import { to } from '../routes.js';
import { html } from '../ui.js';

// The commands of `tally sync` that help with a cause. While a process runs, `status` explains all others.
const commands = {
  rows_differ: ['verify sync.toml', 'verify sync.toml --repair-from chain   # or: local'],
  unverified: ['verify sync.toml'],
  comparison_failed: ['verify sync.toml'],
  comparison_old: ['verify sync.toml'],
};
const withoutProcess = ['silent', 'stopped', 'not_started'];

function Commands({ copy, cause }) {
  // Only a recorded comparison needs a person, and has a name of its own.
  if (copy.kind === 'comparison') return copy.needs_person && html`<small>${withCode(t('copy.commands.comparison'))}</small>`;
  const hasEnded = withoutProcess.includes(cause);
  return html`
    <small>${withCode(t('copy.commands'))}</small>
    ${(commands[cause] ?? [hasEnded ? 'run sync.toml' : 'status sync.toml']).map((command) => html`<${Shell} line="tally sync ${command}" />`)}
    ${hasEnded && html`<small>${withCode(t('copy.commands.end'))}</small>`}`;
}

function Advice({ copy, cause, isNamed }) {
  const isOfNode = cause === 'node_silent';
  return html`
    <div class="change commands">
      ${isNamed && html`<h3>${causeText({ cause })}</h3>`}
      <b>${t(isOfNode ? 'copy.who.node' : 'copy.who.party', copy)}</b>
      <p>${t(isOfNode || copy.kind !== 'comparison' ? `copy.advice.${cause}` : 'copy.advice.comparison')}</p>
      ${!isOfNode && live.session.admin && html`<${Commands} copy=${copy} cause=${cause} />`}
    </div>`;
}

function ToDo({ copy }) {
  const causes = [...new Set([copy, ...tablesOf(copy)].filter((condition) => !isInSync(condition)).map(({ cause }) => cause))];
  const { admin, home } = live.session;
  return (
    causes.length > 0 &&
    html`
    <${Card} title=${t('copy.todo')}>
      ${causes.map((cause) => html`<${Advice} copy=${copy} cause=${cause} isNamed=${causes.length > 1} />`)}
      ${causes.includes('node_silent') && html`<${Line} href=${to(['partner', copy.node])}>${t('copy.to_node', copy)}<//>`}
      ${admin && !isGuest() && home === copy.party && copy.kind !== 'comparison' && html`<${Line} href="#/syncs">${t('copy.to_syncs')}<//>`}
    <//>`
  );
}

const lastCompared = ({ compared_ms }) => (compared_ms ? time(compared_ms) : t('copy.not_compared'));
const directionOf = ({ sends, receives }) =>
  sends || receives ? t(`copy.direction.${sends && receives ? 'both' : sends ? 'sends' : 'receives'}`) : '–';

function Details({ copy, nowMs }) {
  const titleOfTable = useTableTitles();
  const tone = toneOfCopy(copy);
  const notes = [
    copy.since_ms && !isInSync(copy) && t('copy.since', { date: time(copy.since_ms), time: duration(nowMs - copy.since_ms) }),
    copy.count > 0 && copy.state !== 'differing' && t('copy.waiting', { n: copy.count }),
  ];
  const columns = [
    [
      t('table'),
      ({ table, contract }) => html`<${Name}>${contract ?? html`<a href=${to(['table', table])}>${titleOfTable(table)}</a>`}<//>`,
      'wrapped',
    ],
    [t('state'), (table) => html`<${Condition} of=${table} nowMs=${nowMs} />`],
    [t('copy.cause'), (table) => (isInSync(table) ? '–' : causeText(table)), 'wrapped wide'],
    [t('copy.direction'), directionOf, 'wide'],
    [t('copy.last_compared'), lastCompared, 'wrapped'],
  ];
  return html`
    <section class="glance ${tone}">
      <div class="summary">
        <${Icon} name=${tone} />
        <div class="grow"><h2 aria-live="polite">${causeText(copy)}</h2><p>${notes.filter(Boolean).join(' ')}</p></div>
      </div>
    </section>
    <div class="halves top-aligned">
      <${ToDo} copy=${copy} />
      <${Card} title=${t('details')}>
        <${Facts} of=${[
          [t('state'), html`<${Condition} of=${copy} nowMs=${nowMs} />`],
          [t('copy.party'), html`<a href=${to(['partner', copy.party])}><${PartyName} name=${copy.party} /></a>`],
          [t('copy.node'), html`<a href=${to(['partner', copy.node])}><${PartyName} name=${copy.node} /></a>`],
          [t('copy.account'), html`<${AccountName} name=${copy.account} />`],
          [t('copy.last_compared'), lastCompared(copy)],
        ]} />
      <//>
    </div>
    <${Card} title=${t('tables')}><${Table} columns=${columns} rows=${tablesOf(copy)} /><//>`;
}

export function Copy({ parts: [party, kind, name] }) {
  const loaded = useCopies();
  const { current } = loaded;
  const copy = current?.copies.find((each) => each.party === party && each.kind === kind && each.name === name);
  return html`
    <${Page} title=${copy ? `${party} · ${nameOfCopy(copy)}` : t('copies')} back=${['#/copies', t('copies.all')]}>
      ${!current && html`<${NoCurrentCopies} from=${loaded} />`}
      ${current && (copy ? html`<${Details} copy=${copy} nowMs=${current.now_ms} />` : html`<${Card}><${Empty}>${t('copy.gone')}<//><//>`)}
    <//>`;
}
