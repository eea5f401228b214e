// Anonymises a row, and shows who has carried that out.
import { describeTable, download, get, rowPath, rowsOf } from '../api.js';
import { list, t, time } from '../format.js';
import { useLoad } from '../live.js';
import { Action } from '../parts/action.js';
import { Warning } from '../parts/admin.js';
import { Badge, Card, Empty, Facts, Loaded, Page, withCode } from '../parts/basics.js';
import { AccountName, PartyName } from '../parts/party.js';
import { Referrers } from '../parts/referrers.js';
import { FieldValue, isolated, keyText, Label, labelOf, titleOf } from '../parts/values.js';
import { toRecord } from '../routes.js';
import { html, useState } from '../ui.js';

const namesIn = (text) => text?.split(' ') ?? [];

/** The identity of the row that an order erases, as a history writes it. messages/README.md has the encoding of `erasure_reach`. */
function identityIn(reach) {
  const view = new DataView(Uint8Array.from(reach.match(/../g), (digits) => parseInt(digits, 16)).buffer);
  const start = 12; // after `before`
  return view.getUint8(start) ? `${view.getBigUint64(start + 1, true)}-${view.getUint32(start + 9, true)}` : null;
}

/** The last order that has anonymised the row, if `changes` of its history reach back to it. */
export async function loadOrder(name, changes) {
  const place = changes.findIndex((change) => change.anonymises && change.identity === changes[0].identity);
  if (place < 0) return null;
  const { operation, author, identity } = changes[place];
  const orders = await rowsOf('erasure.erasures', { id: operation }).catch((failure) =>
    failure.status === 403 ? [] : Promise.reject(failure),
  );
  // Other accounts can use the same id, and one operation can anonymise several rows.
  const order = orders.find(
    (found) => found.table === name && found.fields && `${found.author}@${found.node}` === author && identityIn(found.reach) === identity,
  );
  return order && { ...order, fields: namesIn(order.fields) };
}

/** Adds the verdict, the places and the certificate. */
const withProgress = async (order) => ({
  ...order,
  ...(await get(`/v1/operations/${order.id}/erasure`, { author: `${order.author}@${order.node}` })),
});

async function load(name, key) {
  const path = rowPath(name, key);
  const [table, { changes }, contracts] = await Promise.all([
    describeTable(name),
    get(`${path}/history`, { limit: 100 }),
    get('/v1/contracts'),
  ]);
  const row = changes[0]?.after;
  const [order, access] = await Promise.all([loadOrder(name, changes), row && get(`${path}/access`)]);
  return {
    table,
    row,
    anonymised: changes[0]?.anonymised ?? [],
    order: order && (await withProgress(order)),
    contract: contracts.find((found) => found.tables.includes(name)),
    mayErase: access?.rights.some(({ right, given }) => right === 'erase' && given),
  };
}

function Choice({ table, row, rowKey, contract, anonymised, order, mayErase }) {
  const [kept, setKept] = useState([]);
  const [reason, setReason] = useState('');
  const offered = table.columns.filter((name) => table.personal?.includes(name) && !anonymised.includes(name));
  const fields = offered.filter((name) => !kept.includes(name));
  const labels = (names) => list(names.map((name) => isolated(labelOf(table, name))));
  const about = t('forget.confirm', { names: labels(fields), table: isolated(titleOf(table)), key: isolated(keyText(table, rowKey)) });
  const toggle = (name, isChosen) => setKept(isChosen ? kept.filter((other) => other !== name) : [...kept, name]);
  return (
    mayErase &&
    offered.length > 0 &&
    html`
    <${Card} title=${t(order ? 'forget.choose_more' : 'forget.choose')}>
      <${Facts} of=${offered.map((name) => [
        html`<label class="choice">
          <input type="checkbox" name=${name} checked=${fields.includes(name)} onChange=${(event) => toggle(name, event.target.checked)} />
          <${Label} owner=${table} name=${name} /></label>`,
        html`<${FieldValue} table=${table} name=${name} row=${row} />`,
      ])} />
      <div class="padded stack">
        <label>${t('forget.reason')}
          <textarea name="reason" rows="2" maxlength="1000" value=${reason} onInput=${(event) => setReason(event.target.value)} />
          <small>${t('forget.reason.hint')}</small></label>
        <div class="actions">
          ${
            fields.length > 0 && reason.trim()
              ? html`
            <${Action} primary label=${t('forget.do')} about=${about} call="${contract.contract}.erase"
              signed=${contract.signed} args=${() => ({ table: table.table.split('.')[1], key: rowKey, fields, reason: reason.trim() })} />`
              : html`<button disabled>${t('forget.do')}</button><small>${t('forget.incomplete')}</small>`
          }
        </div>
      </div>
    <//>`
  );
}

const tones = { erased: 'good', excepted: 'warn', waiting: 'warn' };

/** The chain has the reasons in English. Only that of a copy says more than its kind. */
function placeLine({ kind, name, state, why }) {
  const reason =
    state === 'excepted' && (kind === 'database' || kind === 'files' ? html`<bdi lang="en">${why}</bdi>` : t(`forget.why.${kind}`));
  return [
    kind === 'node' ? html`<${PartyName} name=${name} />` : t(`forget.place.${kind}`, { name }),
    html`<${Badge} tone=${tones[state]}>${t(`forget.state.${state}`)}<//> ${reason && html`<small>${reason}</small>`}`,
  ];
}

function Progress({ table, order }) {
  const awaited = order.places.filter(({ kind, state }) => kind !== 'node' && state === 'waiting');
  const save = () => download([order.certificate], 'erased.json', 'application/json');
  return html`
    <${Card} title=${t(`forget.verdict.${order.verdict}`)} actions=${html`<button onClick=${save}>${t('forget.certificate')}</button>`}>
      <${Facts} of=${[
        [t('forget.fields'), list(order.fields.map((name) => isolated(labelOf(table, name))))],
        [t('forget.ordered'), html`<${AccountName} name="${order.author}@${order.node}" /> ${time(Number(order.ordered_ms))}`],
        [t('forget.reason'), html`<bdi>${order.reason}</bdi>`],
        ...order.places.map(placeLine),
      ]} />
      ${awaited.length > 0 && html`<div class="padded"><${Warning}>${t('forget.awaited', { names: list([...new Set(awaited.map(({ name }) => name.split('/')[0]))]) })}<//></div>`}
      <p class="padded">${t('forget.uncovered')} ${withCode(t('forget.certificate.verify'))}</p>
    <//>`;
}

export function Forget({ parts: [name, ...key] }) {
  const loaded = useLoad(() => load(name, key));
  const table = loaded.data?.table ?? { table: name, key: [] };
  return html`
    <${Page} title=${t('forget')} about=${t('forget.about')} back=${[toRecord(name, key), `${titleOf(table)} ${keyText(table, key)}`]}>
      <${Loaded} from=${loaded}>${(data) => html`
        <div class="stack">
          ${data.order && html`<${Progress} ...${data} />`}
          ${data.row ? html`<${Choice} ...${data} rowKey=${key} />` : html`<${Card}><${Empty}>${t('record.deleted')}<//><//>`}
          ${data.row && html`<p class="muted">${t('forget.referrers')}</p><${Referrers} table=${table} rowKey=${key} maxScannedRows=${1e6} />`}
        </div>`}
      <//>
    <//>`;
}
