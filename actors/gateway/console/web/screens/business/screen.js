// Business over time. Each tab is one job, so only what the viewer looks at costs the node anything.
import { t } from '../../format.js';
import { useLoad } from '../../live.js';
import { Loaded, Page, Problem, Tabs } from '../../parts/basics.js';
import { useJobsOff } from '../../parts/query.js';
import { loadTables } from '../../parts/values.js';
import { to } from '../../routes.js';
import { html } from '../../ui.js';
import { Balances } from './balances.js';
import { hasOrders, LateDeliveries, Orders } from './counts.js';

const pauseMs = 30000; // contracts and rights rarely change

function Parts({ tableOf, wanted, query }) {
  const off = useJobsOff();
  const parts = [
    ['orders', Orders, 'orders.orders', hasOrders],
    ['late', LateDeliveries, 'distribution.deliveries'],
    ['balances', Balances, 'settlement.statements'],
  ]
    .map(([name, Part, table, fits = () => true]) => ({ name, Part, table: tableOf(table), fits }))
    .filter(({ table, fits }) => table.readable && fits(table));
  const shown = parts.find(({ name }) => name === wanted) ?? parts[0];
  if (!shown) return html`<${Problem} error=${{ code: 'forbidden' }} />`;
  const table = { ...shown.table, columns: Object.keys(shown.table.fields) };
  return html`
    <${Tabs} of=${parts.map(({ name }) => [to(['business', name]), t(`business.${name}`), name === shown.name])} />
    ${off ? html`<${Problem} error=${off} />` : html`<${shown.Part} table=${table} query=${query} />`}`;
}

export function Business({ parts: [wanted], query }) {
  const tables = useLoad(loadTables, undefined, pauseMs);
  return html`
    <${Page} title=${t('business')}>
      <${Loaded} from=${tables}>${(tableOf) => html`<${Parts} tableOf=${tableOf} wanted=${wanted} query=${query} />`}<//>
    <//>`;
}
