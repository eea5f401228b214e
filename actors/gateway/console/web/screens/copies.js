// Whether everybody has the same data: the one figure, and the grid of parties and contracts behind it.
import { duration, locale, t } from '../format.js';
import { live } from '../live.js';
import { Card, Empty, Page } from '../parts/basics.js';
import {
  causeText,
  conditionText,
  CopyLine,
  isInSync,
  nameOfCopy,
  NoCurrentCopies,
  SilentNodeLine,
  tablesOf,
  toCopy,
  toneOfCopy,
  useCopies,
  useTableTitles,
} from '../parts/copies.js';
import { confirmsChanges } from '../parts/health.js';
import { Icon } from '../parts/icons.js';
import { PartyName } from '../parts/party.js';
import { Name } from '../parts/values.js';
import { to } from '../routes.js';
import { html, useMemo, useState } from '../ui.js';

const maxLines = 6;
const worstFirst = ['differing', 'waiting', 'unknown', 'behind', 'in_sync'];

function Figure({ of: { total, in_sync, not_compared, copies, now_ms }, children }) {
  const needPerson = copies.filter((copy) => copy.needs_person).length;
  const oldestMs = copies
    .filter(isInSync)
    .flatMap(tablesOf)
    .reduce((oldest, { compared_ms = Infinity }) => Math.min(oldest, compared_ms), Infinity);
  // Reports travel on the chain, so none arrives while the mesh stands still.
  const isLive = live.mesh && confirmsChanges(live.mesh);
  const tone = needPerson ? 'bad' : in_sync === total && isLive ? 'good' : 'warn';
  const notes = [
    in_sync < total && t(needPerson ? 'copies.need_person' : 'copies.troubled', { n: total - in_sync, urgent: needPerson }),
    not_compared > 0 && t('copies.not_compared', { n: not_compared }),
    oldestMs < Infinity && t('copies.oldest', { time: duration(now_ms - oldestMs) }),
    !isLive && t('copies.outdated'),
  ];
  return html`
    <section class="glance ${tone}">
      <div class="summary">
        <${Icon} name=${tone} />
        <div class="grow"><h2 aria-live="polite">${t('copies.figure', { in_sync, total, n: total === 1 ? 1 : in_sync })}</h2><p>${notes.filter(Boolean).join(' ')}</p></div>
      </div>
      ${children}
    </section>`;
}

/** A line for each copy that is not in sync, worst first. Those of a silent node share one, at the place of the first. */
function Troubles({ of: { copies, now_ms } }) {
  const titleOfTable = useTableTitles();
  const [expanded, setExpanded] = useState(false);
  const groups = Map.groupBy(
    copies.filter((copy) => !isInSync(copy)),
    (copy) => (copy.cause === 'node_silent' ? copy.node : copy),
  );
  const lines = Array.from(groups.values(), (group) =>
    group.length > 1
      ? html`<${SilentNodeLine} key=${group[0].node} copies=${group} nowMs=${now_ms} />`
      : html`<${CopyLine} key=${toCopy(group[0])} copy=${group[0]} nowMs=${now_ms} titleOfTable=${titleOfTable} />`,
  );
  const rest = expanded ? [] : lines.splice(maxLines);
  return html`
    ${lines}
    <div class="printed">${rest}</div>
    <footer class="actions">
      ${rest.length > 0 && html`<button class="quiet" onClick=${() => setExpanded(true)}>${t('more', { n: rest.length })}</button>`}
      <span class="grow" /><a href="#/copies">${t('copies.all')}</a>
    </footer>`;
}

/** The top of the first page. */
export function Glance() {
  const loaded = useCopies();
  const { current } = loaded;
  if (!current) return html`<${NoCurrentCopies} from=${loaded} />`;
  if (current.total === 0)
    return html`<section class="glance plain"><div class="summary"><${Icon} name="copies" /><p>${t('copies.none')}</p></div></section>`;
  return html`<${Figure} of=${current}><${Troubles} of=${current} /><//>`;
}

const cellsOf = (copy) => copy.contracts.map((condition) => ({ copy, condition, party: copy.party, contract: condition.contract }));

/** Groups the cells into rows or columns: by their worst state, and then by name. */
function axisOf(cells, field) {
  const rank = (group) => Math.min(...group.map(({ condition }) => worstFirst.indexOf(condition.state)));
  return Array.from(
    Map.groupBy(cells, (cell) => cell[field]),
    ([name, group]) => ({ name, cells: group, rank: rank(group) }),
  ).sort((a, b) => a.rank - b.rank || a.name.localeCompare(b.name, 'en', { numeric: true }));
}

const comparedText = ({ compared_ms }, nowMs) =>
  compared_ms ? t('copy.compared', { time: duration(nowMs - compared_ms) }) : t('copy.not_compared');

const Cell = ({ copy, condition, nowMs }) => html`
  <a class="cell ${toneOfCopy(condition)}" href=${toCopy(copy)} title=${causeText(condition)}>
    <${Icon} name=${toneOfCopy(condition)} />
    <span class="grow">${conditionText(condition, nowMs)}<small>${nameOfCopy(copy)} · ${comparedText(condition, nowMs)}</small></span>
  </a>`;

// A phone has no room for columns, so there each cell names its contract.
const Row = ({ party, cells, contracts, nowMs }) => html`
  <tr>
    <th scope="row"><a href=${to(['partner', party])}><${PartyName} name=${party} /></a></th>
    ${contracts.map(({ name }) => {
      const own = cells.filter(({ contract }) => contract === name);
      return own.length === 0
        ? html`<td />`
        : html`
        <td><span class="contract"><${Name}>${name}<//></span>${own.map((cell) => html`<${Cell} ...${cell} nowMs=${nowMs} />`)}</td>`;
    })}
  </tr>`;

function Grid({ of: { copies, now_ms }, filter, setFilter }) {
  const text = filter.text.trim().toLowerCase();
  const cells = copies
    .filter(({ party, node, name }) => [party, node, name].some((word) => word.toLowerCase().includes(text)))
    .flatMap(cellsOf)
    .filter(({ condition }) => !filter.onlyTroubled || !isInSync(condition));
  const [parties, contracts] = [axisOf(cells, 'party'), axisOf(cells, 'contract')];
  return html`
    <div class="card copies">
      <div class="filter">
        <input type="search" name="copies" aria-label=${t('copies.filter')} placeholder=${t('copies.filter')} value=${filter.text}
          onInput=${({ target }) => setFilter({ ...filter, text: target.value })} />
        <label class="choice">
          <input type="checkbox" checked=${filter.onlyTroubled} onChange=${({ target }) => setFilter({ ...filter, onlyTroubled: target.checked })} />
          ${t('copies.only_troubled')}
        </label>
        <span class="grow muted" role="status">${t('copies.shown', { n: parties.length, total: new Set(copies.map(({ party }) => party)).size })}</span>
      </div>
      ${
        parties.length === 0
          ? html`<${Empty}>${t('copies.no_match')}<//>`
          : html`
        <div class="scroll">
          <table>
            <thead><tr><th scope="col">${t('copy.party')}</th>${contracts.map(({ name }) => html`<th scope="col"><${Name}>${name}<//></th>`)}</tr></thead>
            <tbody>${parties.map((row) => html`<${Row} key=${row.name} party=${row.name} cells=${row.cells} contracts=${contracts} nowMs=${now_ms} />`)}</tbody>
          </table>
        </div>`
      }
    </div>`;
}

export function Copies() {
  const loaded = useCopies();
  const { current } = loaded;
  const [filter, setFilter] = useState({ text: '', onlyTroubled: false });
  // This screen is rendered after each poll of the mesh, but hundreds of rows change only with the response.
  const grid = useMemo(() => current && html`<${Grid} of=${current} filter=${filter} setFilter=${setFilter} />`, [current, filter, locale]);
  return html`
    <${Page} title=${t('copies')} about=${t('copies.about')}>
      ${!current && html`<${NoCurrentCopies} from=${loaded} />`}
      ${current?.total === 0 && html`<${Card}><${Empty} icon="copies" hint=${t('copies.hint')}>${t('copies.none')}<//><//>`}
      ${current?.total > 0 && html`<${Figure} of=${current} />${grid}`}
    <//>`;
}
