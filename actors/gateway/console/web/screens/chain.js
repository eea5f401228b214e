// An operation with its receipt and changes, and a block with its operations.
import { get } from '../api.js';
import { hasText, number, t, time } from '../format.js';
import { useLive, useLoad } from '../live.js';
import { Badge, BlockLink, Card, Empty, Facts, Loaded, Page, Pager, Problem, Table } from '../parts/basics.js';
import { Change } from '../parts/changes.js';
import { AccountName, PartyName } from '../parts/party.js';
import { hasReturned, keyText, loadRefusalLabel, loadTables, Name, Returned, Structure, titleOf } from '../parts/values.js';
import { to, toOperation, toRecord } from '../routes.js';
import { html, useState } from '../ui.js';

const changesAtOnce = 100;
const operationsAtOnce = 50;
const blockPauseMs = 30000; // a block never changes
const nodeLink = (name) => html`<a href=${to(['partner', name])}><${PartyName} name=${name} /></a>`;

const Result = ({ ok, result }) => html`<${Badge} tone=${ok ? 'good' : 'bad'}>${t(ok ? `code.${result}` : 'refused')}<//>`;

const Receipt = ({ receipt, block, author, call }) => html`
  <${Card} title=${t('receipt')}>
    <${Facts} of=${[
      [t('result'), html`<${Result} ...${receipt} />`],
      call && [t('action'), html`<code>${call}</code>`],
      [t('author'), html`<${AccountName} name=${author} />`],
      [t('time'), time(block.time_ms)],
      [t('block'), html`<${BlockLink} height=${block.height} />`],
      [t('operation.lane'), nodeLink(receipt.lane)],
      [t('operation.changes'), number(receipt.changes)],
      hasReturned(receipt) && [t('operation.returned'), html`<${Returned} receipt=${receipt} />`],
    ]} />
    ${receipt.events.map(
      (x) => html`
      <div class="padded structure"><span class="muted">${t('operation.event')}</span> <code>${x.name}</code><${Structure} of=${x.what} /></div>`,
    )}
  <//>`;

function Changes({ changes, changes_left_out: leftOut, tableOf }) {
  const [most, setMost] = useState(changesAtOnce);
  return html`
    <${Card} title=${t('changes')}>
      ${changes.length === 0 && html`<${Empty}>${t('changes.none')}<//>`}
      ${changes.slice(0, most).map(
        (x) => html`
        <${Change} table=${tableOf(x.table)} of=${x}>
          <a href=${toRecord(x.table, x.key ?? [])}><${Name}>${titleOf(tableOf(x.table))}<//> · <${Name}>${keyText(tableOf(x.table), x.key ?? [])}<//></a>
        <//>`,
      )}
      ${
        changes.length > most &&
        html`
        <footer><button onClick=${() => setMost(most + changesAtOnce)}>${t('more', { n: changes.length - most })}</button></footer>`
      }
      ${leftOut > 0 && html`<footer class="muted">${t('only_first', { n: changes.length })}</footer>`}
    <//>`;
}

export function Operation({ parts: [id], query: { author, height } }) {
  const loaded = useLoad(async () => {
    const [trace, tableOf] = await Promise.all([
      get(`/v1/operations/${encodeURIComponent(id)}/trace`, { author, height, calls: true }),
      loadTables(),
    ]);
    return [
      trace,
      tableOf,
      await loadRefusalLabel(trace.call?.split('.')[0], { code: trace.receipt.result, detail: trace.receipt.detail }),
    ];
  });
  return html`
    <${Page} title=${t('operation')} about=${html`<code>${id}</code>`}>
      <${Loaded} from=${loaded}>${([trace, tableOf, label]) => html`
        ${!trace.receipt.ok && html`<${Problem} error=${{ code: trace.receipt.result, message: trace.receipt.detail, label }} />`}
        <div class="sides"><${Receipt} ...${trace} /><${Changes} ...${trace} tableOf=${tableOf} /></div>`}
      <//>
    <//>`;
}

/** `call` is "contract.action" or "transaction". */
function titleOfCall(call, contracts) {
  const [contract, action = contract] = call.split('.');
  const declared = contracts.find((each) => each.contract === contract)?.actions.find((each) => each.action === action);
  if (declared) return titleOf({ ...declared, contract }, call);
  return hasText(`operation.call.${action}`) ? t(`operation.call.${action}`) : call;
}

function Operations({ block, page, tableOf, contracts }) {
  const isWhole = page.operations.length + page.left_out === block.operations;
  const changes = (counts) =>
    Object.entries(counts).map(([table, count]) => html`<div><${Name}>${titleOf(tableOf(table))}<//> × ${number(count)}</div>`);
  const link = ({ id, author, call }) => html`
    <a href=${toOperation(id, author, block.height)}>${call ? html`<${Name}>${titleOfCall(call, contracts)}<//>` : t('operation')}</a>
    <small class="wide"><code>${call ?? id}</code></small>`;
  return html`
    <${Card} title=${t('operations')}>
      ${block.operations === 0 && html`<${Empty}>${t('block.operations.none')}<//>`}
      ${
        page.operations.length > 0 &&
        html`<${Table} rows=${page.operations} columns=${[
          [t('block.position'), ({ position }) => number(position + 1), 'wide'],
          [t('action'), link, 'wrapped'],
          [t('author'), ({ author }) => html`<${Name}><${AccountName} name=${author} /><//>`, 'wrapped'],
          [t('result'), (operation) => html`<${Result} ...${operation} />`],
          [t('block.changes'), (operation) => changes(operation.changes), 'wrapped'],
        ]} />`
      }
      ${
        page.left_out > 0 &&
        html`
        <footer class="muted">${t(isWhole ? 'block.operations.withheld' : 'block.operations.skipped', { n: page.left_out })}</footer>`
      }
      <${Pager} name="from" next=${page.next} />
    <//>`;
}

export function Block({ parts, query: { from } }) {
  const height = Number(parts[0]);
  const { mesh } = useLive();
  const loaded = useLoad(
    () =>
      Promise.all([
        get(`/v1/blocks/${height}`),
        get(`/v1/blocks/${height}/operations`, { from, limit: operationsAtOnce }),
        loadTables(),
        get('/v1/contracts'),
      ]),
    undefined,
    blockPauseMs,
  );
  const actions = html`
    ${height > 1 && html`<a class="button" href=${to(['block', height - 1])}>${t('block.previous')}</a>`}
    ${height < mesh?.height && html`<a class="button" href=${to(['block', height + 1])}>${t('block.next')}</a>`}`;
  return html`
    <${Page} title=${t('block.number', { height })} actions=${actions}>
      <${Loaded} from=${loaded}>${([block, page, tableOf, contracts]) => html`
        <${Card}>
          <${Facts} of=${[
            [t('time'), time(block.time_ms)],
            [t('operations'), number(block.operations)],
            [t('block.leader'), nodeLink(block.leader)],
            [t('block.digest'), html`<code>${block.digest}</code>`],
            [t('block.parent'), html`<code>${block.parent}</code>`],
            [t('block.execution'), html`<code>${block.execution}</code>`],
            ...block.evidence.map((x) => [t('state.contradicts'), nodeLink(x.node)]),
          ]} />
        <//>
        <${Operations} block=${block} page=${page} tableOf=${tableOf} contracts=${contracts} />`}
      <//>
    <//>`;
}
