// Anonymises a row, and shows who has carried that out.
import { describeTable, get, rowPath, rowsOf } from '../api.js';
import { list, t, time } from '../format.js';
import { live, useLive, useLoad } from '../live.js';
import { Action } from '../parts/action.js';
import { atThisNode, Shell, Warning } from '../parts/admin.js';
import { Badge, Card, Empty, Facts, Loaded, Page, withCode } from '../parts/basics.js';
import { AccountName, loadParties, PartyName } from '../parts/party.js';
import { Referrers } from '../parts/referrers.js';
import { FieldValue, isolated, keyText, Label, labelOf, titleOf } from '../parts/values.js';
import { toRecord } from '../routes.js';
import { html, useState } from '../ui.js';

const namesIn = (text) => text?.split(' ') ?? [];
const covers = (names, table) => namesIn(names).some((name) => name === '*' || name === table || name === table.split('.')[0]);

/** The last order that has anonymised the row, if `changes` of its history reach back to it. `orders` are all of that operation. */
export async function loadOrder(name, changes) {
  const place = changes.findIndex((change) => change.anonymises && change.identity === changes[0].identity);
  if (place < 0) return null;
  const orders = await rowsOf('erasure.erasures', { id: changes[place].operation }).catch((failure) => (failure.status === 403 ? [] : Promise.reject(failure)));
  const order = orders.find((found) => found.table === name && found.fields);
  return order && { ...order, fields: namesIn(order.fields), orders };
}

/** Adds who has confirmed the order, and who must. */
async function withProgress(name, { orders, ...order }) {
  const [attestations, syncs, parties] = await Promise.all([
    rowsOf('erasure.attestations', { id: order.id, node: order.node }), rowsOf('distribution.syncs'), loadParties(),
  ]);
  const nodeOf = (sync) => parties.find(({ party }) => party === sync.party)?.host ?? sync.party;
  const hasConfirmed = (node) => attestations.filter((signed) => signed.by === node).length >= orders.filter((other) => other.node === order.node).length;
  return { ...order, hasConfirmed, nodeOf, syncs: syncs.filter((sync) => covers(sync.tables, name)),
    sources: syncs.filter((sync) => covers(sync.kept, name)) };
}

async function load(name, key) {
  const path = rowPath(name, key);
  const [table, { changes }, contracts] = await Promise.all([describeTable(name), get(`${path}/history`, { limit: 100 }), get('/v1/contracts')]);
  const row = changes[0]?.after;
  const [order, access] = await Promise.all([loadOrder(name, changes), row && get(`${path}/access`)]);
  return { table, row, anonymised: changes[0]?.anonymised ?? [], order: order && await withProgress(name, order), contract: contracts.find((found) => found.tables.includes(name)),
    mayErase: access?.rights.some(({ right, given }) => right === 'erase' && given) };
}

function Choice({ table, row, rowKey, contract, anonymised, order, mayErase }) {
  const [kept, setKept] = useState([]);
  const [reason, setReason] = useState('');
  const offered = table.columns.filter((name) => table.personal?.includes(name) && !anonymised.includes(name));
  const fields = offered.filter((name) => !kept.includes(name));
  const labels = (names) => list(names.map((name) => isolated(labelOf(table, name))));
  const about = t('forget.confirm', { names: labels(fields), table: isolated(titleOf(table)), key: isolated(keyText(table, rowKey)) });
  const toggle = (name, isChosen) => setKept(isChosen ? kept.filter((other) => other !== name) : [...kept, name]);
  return mayErase && offered.length > 0 && html`
    <${Card} title=${t(order ? 'forget.choose_more' : 'forget.choose')}>
      <${Facts} of=${offered.map((name) => [
        html`<label class="choice">
          <input type="checkbox" name=${name} checked=${fields.includes(name)} onChange=${(event) => toggle(name, event.target.checked)} />
          <${Label} owner=${table} name=${name} /></label>`,
        html`<${FieldValue} table=${table} name=${name} row=${row} />`])} />
      <div class="padded stack">
        <label>${t('forget.reason')}
          <textarea name="reason" rows="2" maxlength="1000" value=${reason} onInput=${(event) => setReason(event.target.value)} />
          <small>${t('forget.reason.hint')}</small></label>
        <div class="actions">
          ${fields.length > 0 && reason.trim() ? html`
            <${Action} primary label=${t('forget.do')} about=${about} call="${contract.contract}.erase"
              signed=${contract.signed} args=${() => ({ table: table.table.split('.')[1], key: rowKey, fields, reason: reason.trim() })} />`
            : html`<button disabled>${t('forget.do')}</button><small>${t('forget.incomplete')}</small>`}
        </div>
      </div>
    <//>`;
}

function Progress({ table, order }) {
  const nodes = (useLive().mesh?.nodes ?? []).map(({ node }) => node);
  const stateOf = (sync) => (Number(sync.erased_through) >= Number(order.height) ? 'done' : sync.signed_off_by ? 'gone' : 'waiting');
  const badge = (state) => html`<${Badge} tone=${{ done: 'good', waiting: 'warn' }[state]}>${t(`forget.state.${state}`)}<//>`;
  const syncLine = (sync) => [t('forget.sync', sync), badge(stateOf(sync))];
  const linesOf = (node) => [
    [html`<${PartyName} name=${node} />`, badge(order.hasConfirmed(node) ? 'done' : 'waiting')],
    ...order.syncs.filter((sync) => order.nodeOf(sync) === node).map(syncLine),
  ];
  const awaited = order.state === 'done' ? [] : order.syncs.filter((sync) => stateOf(sync) === 'waiting');
  return html`
    <${Card} title=${t(order.state === 'done' ? 'forget.finished' : 'forget.running')}>
      <${Facts} of=${[
        [t('forget.fields'), list(order.fields.map((name) => isolated(labelOf(table, name))))],
        [t('forget.ordered'), html`<${AccountName} name="${order.author}@${order.node}" /> ${time(Number(order.ordered_ms))}`],
        [t('forget.reason'), html`<bdi>${order.reason}</bdi>`],
        ...nodes.flatMap(linesOf),
        ...order.syncs.filter((sync) => !nodes.includes(order.nodeOf(sync))).map(syncLine)]} />
      ${awaited.length > 0 && html`<div class="padded"><${Warning}>${t('forget.awaited', { names: list([...new Set(awaited.map((sync) => sync.party))]) })}<//></div>`}
      ${order.sources.map((sync) => html`<div class="padded"><${Warning}>${t('forget.source', sync)}<//></div>`)}
      <p class="padded">${t('forget.uncovered')}</p>
      ${live.session.admin && html`
        <details class="padded"><summary>${t('forget.certificate')}</summary>
          <p>${withCode(t('forget.certificate.command'))}</p>
          <${Shell} line=${atThisNode(`erase --certificate ${order.id} --to erased.json`)} /></details>`}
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
