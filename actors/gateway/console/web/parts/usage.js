// Which nodes and accounts use the mesh.
import { get } from '../api.js';
import { number, size, t } from '../format.js';
import { useLoad } from '../live.js';
import { html } from '../ui.js';
import { Badge, Card, Loaded, Table } from './basics.js';

// Without the account of the node's own software.
const accountsOf = (node) =>
  node.accounts
    .map((each) => each.account)
    .filter((name) => !name.startsWith('node@'))
    .slice(0, 3)
    .join(', ');

function leftOf(node) {
  const left = t('usage.left_of', { left: size(node.budget_left_bytes), all: size(node.bytes_per_day) });
  return node.budget_left_bytes * 10 < node.bytes_per_day ? html`<${Badge} tone="warn">${left}<//>` : left;
}

export function Usage() {
  const loaded = useLoad(() => get('/v1/usage'));
  return html`
    <${Card} title=${t('usage')}>
      <${Loaded} from=${loaded}>${({ nodes }) => html`
        <${Table} rows=${nodes} columns=${[
          [t('usage.node'), (x) => html`${x.node}<small>${accountsOf(x)}</small>`],
          [t('usage.gas'), (x) => number(x.gas_per_second), 'number wide'],
          [t('usage.bytes'), (x) => size(x.bytes_per_second), 'number'],
          [t('usage.deferred'), (x) => (x.deferred ? html`<${Badge} tone="warn">${number(x.deferred)}<//>` : number(0)), 'number'],
          [t('usage.left'), leftOf, 'number'],
        ]} />`}
      <//>
    <//>`;
}
