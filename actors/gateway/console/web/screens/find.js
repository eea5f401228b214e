// All tables, or the results of the search box.
import { get } from '../api.js';
import { t } from '../format.js';
import { useLoad } from '../live.js';
import { Badge, Card, Empty, Line, Loaded, Page } from '../parts/basics.js';
import { DisplayName } from '../parts/party.js';
import { inOrder, keyText, Label, loadTables, Name, textOf, titleOf } from '../parts/values.js';
import { to, toOperation, toRecord } from '../routes.js';
import { html } from '../ui.js';

function Tables() {
  const loaded = useLoad(() => Promise.all([get('/v1/contracts'), get('/v1/tables')]));
  const cards = ([contracts, tables], builtin) =>
    contracts
      .filter((x) => x.builtin === builtin)
      .map((contract) => {
        const own = tables.filter((x) => x.readable && contract.tables.includes(x.table));
        return (
          own.length > 0 &&
          html`
      <${Card} title=${contract.contract} actions=${html`<a href=${to(['contract', contract.contract])}>${t('version', contract)}</a>`}>
        ${own.map(
          (x) => html`
          <${Line} href=${to(['table', x.table])} end=${html`<small>${t('rows.count', { n: x.records })}</small>`}>
            <${Name}>${titleOf(x, x.table.split('.')[1])}<//>
          <//>`,
        )}
      <//>`
        );
      });
  return html`
    <${Page} title=${t('find')} about=${t('find.about')}>
      <${Loaded} from=${loaded}>${(data) => html`
        <div class="thirds">${cards(data, false)}</div>
        <details><summary>${t('find.builtin')}</summary><div class="thirds">${cards(data, true)}</div></details>`}
      <//>
    <//>`;
}

/** Begins with the field that has the searched value. */
function preview(table, row, q) {
  const names = inOrder(table, Object.keys(row)).filter((name) => !table.key.includes(name));
  return names
    .sort((a, b) => (row[b] === q) - (row[a] === q))
    .slice(0, 6)
    .map(
      (name, i) => html`
    ${i > 0 && ' · '}<${Label} owner=${table} name=${name} /> <span class="shown"><${Name}>${textOf(table, name, row[name]).slice(0, 80)}<//></span>`,
    );
}

// A line for each kind of result.
const lineOf = {
  operations: (x) => html`<${Line} href=${toOperation(x.id, x.author)} note=${x.author}><code>${x.id}</code><//>`,
  blocks: (height) => html`<${Line} href=${to(['block', height])}>${t('block.number', { height })}<//>`,
  rows: (x, tableOf, q) => html`
    <${Line} href=${toRecord(x.table, x.key)} note=${preview(tableOf(x.table), x.row, q)}
      end=${html`<small><${Name}>${titleOf(tableOf(x.table))}<//></small>`}>
      <b><${Name}>${keyText(tableOf(x.table), x.key)}<//></b> ${x.exact && html`<${Badge} tone="good">${t('find.exact')}<//>`}
    <//>`,
  parties: (x) => html`<${Line} href=${to(['partner', x.party])}><${Name}>${x.party}<//><${DisplayName} text=${x.display_name} /><//>`,
  accounts: (x) => html`<${Line} href=${toRecord('mesh.accounts', x.split('@').reverse())}>${x}<//>`,
  tables: (x, tableOf) => html`<${Line} href=${to(['table', x])}><${Name}>${titleOf(tableOf(x))}<//><//>`,
};

async function search(q) {
  const [found, { parties }] = await Promise.all([get('/v1/search', { q }), get('/v1/parties')]);
  return { ...found, parties: parties.filter((x) => x.party.startsWith(q) || x.display_name?.includes(q)) };
}

function Results({ q }) {
  const loaded = useLoad(
    () => Promise.all([search(q), loadTables()]),
    ([found]) => found.rows.map((x) => toRecord(x.table, x.key)),
  );
  return html`
    <${Page} title=${t('find.results', { q })} back=${['#/find', t('tables')]}>
      <${Loaded} from=${loaded}>${([found, tableOf]) => {
        const kinds = Object.keys(lineOf).filter((kind) => found[kind].length > 0);
        if (kinds.length === 0) return html`<${Card}><${Empty} icon="find" hint=${t('find.hint')}>${t('find.none')}<//><//>`;
        return html`
          ${kinds.map((kind) => html`<${Card} title=${t(kind)}>${found[kind].map((x) => lineOf[kind](x, tableOf, q))}<//>`)}
          ${found.rows.some((x) => !x.exact) && html`<p class="muted">${t('find.first')}</p>`}`;
      }}<//>
    <//>`;
}

export const Find = ({ query: { q } }) => (q ? html`<${Results} q=${q} />` : html`<${Tables} />`);
