// The manager's page. Each line opens its detail.
import { get, rowsOf } from '../api.js';
import { duration, magnitude, money, t, time, units } from '../format.js';
import { isReadOnly, live, useLive, useLoad } from '../live.js';
import { Badge, Card, Empty, Line, Loaded, Page, PrintButton } from '../parts/basics.js';
import { Verdict } from '../parts/health.js';
import { Bar, Icon } from '../parts/icons.js';
import { isolated, loadTables, Name, titleOf } from '../parts/values.js';
import { to, toStatement } from '../routes.js';
import { html, useState } from '../ui.js';
import { DropZone } from './compare/drop.js';
import { Glance } from './copies.js';
import { atLeast, loadInbox } from './deliveries.js';
import { causeOf, DiscrepancyState, loadDiscrepancies, nextStep, waitsText } from './discrepancies.js';
import { loadVotingTasks } from './proposals.js';
import { loadPeriods, mustConfirm, netText, partnerIn } from './statements.js';
import { loadSyncTasks } from './syncs.js';

const mostLines = 4;
const pauseMs = 10000; // this screen reads much, and stays open all day
const periodsWithTasks = 12;

async function ownStatements() {
  const closed = (await loadPeriods()).filter((each) => each.state === 'closed');
  const all = await Promise.all(closed.slice(0, periodsWithTasks).map(({ period }) => rowsOf('settlement.statements', { period })));
  return { statements: all.flat().filter(partnerIn), hasOlder: closed.length > periodsWithTasks };
}

async function load() {
  const [lateness, accounts, { discrepancies, complete }, own, inbox, voting, tableOf, syncing] = await Promise.all([
    get('/v1/lateness'),
    rowsOf('settlement.accounts'),
    loadDiscrepancies(),
    ownStatements(),
    loadInbox(),
    loadVotingTasks(),
    loadTables(),
    loadSyncTasks(),
  ]);
  return { partners: lateness.parties, accounts, discrepancies, ...own, inbox, voting, syncing, complete, tableOf };
}

function tasksIn({ discrepancies, statements, inbox, voting, syncing, tableOf }) {
  if (isReadOnly()) return [];
  const ofDiscrepancy = (x) => ({
    href: to(['discrepancy', x.id]),
    icon: 'discrepancies',
    note: causeOf(x, tableOf(x.subject)),
    text: t(`task.${nextStep(x)}`, { ...x, subject: isolated(titleOf(tableOf(x.subject))) }),
  });
  const ofStatement = (x) => ({
    href: toStatement(x),
    icon: 'statements',
    note: netText(x),
    text: t(mustConfirm(x) ? 'task.confirm' : 'task.dispute', { period: x.period, partner: partnerIn(x) }),
  });
  const text = inbox.rows.length ? t('task.deliveries', { n: atLeast(inbox.rows.length, !inbox.next) }) : inbox.next && t('task.inbox');
  return [
    ...discrepancies.filter(nextStep).map(ofDiscrepancy),
    ...[...voting, ...syncing].map((task) => task()),
    ...statements.filter((x) => mustConfirm(x) || x.disputed !== '0').map(ofStatement),
    ...(text ? [{ href: '#/deliveries', icon: 'deliveries', text }] : []),
  ];
}

/** Shows the first lines, and the others on request and on paper. */
function Summary({ title, all, lines, empty, note, complete = true }) {
  const [expanded, setExpanded] = useState(false);
  const rest = lines.slice(mostLines);
  return html`
    <${Card} title=${title} actions=${all ? html`<a href=${all}>${t('details')}</a>` : lines.length > 0 && html`<${Badge}>${lines.length}<//>`}>
      ${lines.length ? lines.slice(0, mostLines) : html`<${Empty} icon="good">${empty}<//>`}
      ${
        expanded
          ? rest
          : rest.length > 0 &&
            html`
        <footer class="unprinted"><button class="quiet" onClick=${() => setExpanded(true)}>${t('more', { n: rest.length })}</button></footer>
        <div class="printed">${rest}</div>`
      }
      ${!complete && html`<footer class="muted">${t('only_first', { n: lines.length })}</footer>`}
      ${note && html`<footer class="muted">${note}</footer>`}
    <//>`;
}

const taskLine = (x) => html`
  <a class="line" href=${x.href}><${Icon} name=${x.icon} /><span class="grow">${x.text}<small>${x.note}</small></span></a>`;

function Late({ partners }) {
  const late = partners.filter((each) => each.late > 0 || !each.complete).sort((a, b) => b.late - a.late);
  const lines = late.map(
    (x) => html`
    <${Line} href=${to(['deliveries'], { party: x.party })} note=${t(x.late ? 'late.longest' : 'late.unchecked', { time: duration(x.max_delay_ms) })}
      end=${html`<${Bar} share=${x.late && x.late / late[0].late} tone="warn" /><b class="amount">${t('late.count', { n: atLeast(x.late, x.complete) })}</b>`}>
      ${x.party}
    <//>`,
  );
  return html`<${Summary} title=${t('late')} all="#/deliveries" lines=${lines} empty=${t('late.none')} />`;
}

function Owed({ accounts, hasAll }) {
  const all = accounts
    .map((x) => ({ ...x, size: magnitude(units(x.balance)), owes: x.balance.startsWith('-'), own: x.party === live.session.home }))
    .filter((x) => x.size > 0n)
    .sort((a, b) => b.own - a.own || Number(b.size - a.size));
  const largest = (currency) => Math.max(...all.filter((x) => x.currency === currency).map((x) => Number(x.size)));
  const lines = all.map(
    (x) => html`
    <${Line} href=${to(['statements'], { party: x.party })} end=${html`
      <${Bar} share=${Number(x.size) / largest(x.currency)} tone=${x.owes ? 'plain' : 'good'} />
      <b class="amount">${money(x.size, x.currency)}</b>`}>
      ${x.own ? html`<b>${t(x.owes ? 'owed.we_owe' : 'owed.we_get', x)}</b>` : t(x.owes ? 'owed.owes' : 'owed.gets', x)}
    <//>`,
  );
  return html`<${Summary} title=${t('owed')} all="#/statements" lines=${lines} empty=${t(hasAll ? 'owed.none' : 'owed.we_none')}
    note=${!hasAll && t('books.own', { party: live.session.home })} />`;
}

function AsOf() {
  const { mesh } = useLive();
  return mesh && html`<p class="printed">${t('as_of', { ...mesh, time: time(mesh.now_ms) })}</p>`;
}

const discrepancyLine = (x, subject) => html`
  <${Line} href=${to(['discrepancy', x.id])} note=${html`${causeOf(x, subject)}<br />${waitsText(x)}`} end=${html`<${DiscrepancyState} of=${x} />`}>
    ${x.from} → ${x.to} · <${Name}>${titleOf(subject)}<//>
  <//>`;

export function Overview() {
  // The figures stay live while new tasks wait to be shown.
  const loaded = useLoad(
    load,
    (data) => [...new Set([...tasksIn(data).map((x) => x.href), ...data.discrepancies.map((x) => to(['discrepancy', x.id]))])],
    pauseMs,
  );
  return html`
    <${Page} title=${t('overview')} actions=${html`<${PrintButton} />`}>
      <${AsOf} />
      <${Glance} />
      <${Verdict} withAdvice belowCopies />
      <${DropZone} />
      <${Loaded} from=${loaded}>${(data) => html`
        <div class="halves">
          <${Summary} title=${t('tasks')} lines=${tasksIn(data).map(taskLine)} empty=${t('tasks.none')} complete=${data.complete}
            note=${data.hasOlder && t('tasks.older', { n: periodsWithTasks })} />
          <${Owed} accounts=${loaded.newest.accounts} hasAll=${loaded.newest.tableOf('settlement.accounts').all_rows} />
          <${Late} partners=${loaded.newest.partners} />
          <${Summary} title=${t('discrepancies.open')} all="#/discrepancies" empty=${t('discrepancies.none')}
            lines=${data.discrepancies.map((x) => discrepancyLine(x, data.tableOf(x.subject)))} complete=${data.complete} />
        </div>`}
      <//>
    <//>`;
}
