// A page to print that goes with the file of a proof. The browser verifies nothing, and the page says so.
import { describeTable, Failure, get, rowPath } from '../api.js';
import { list, number, t, zoned } from '../format.js';
import { live } from '../live.js';
import { Card, Facts, Page, PrintButton, Problem, withCode, Withheld } from '../parts/basics.js';
import { fetchProof, proofFile, saveProof, verifyCommand } from '../parts/proof.js';
import { useQuery } from '../parts/query.js';
import { FieldValue, inOrder, isEncrypted, keyText, labelOf, Name, titleOf } from '../parts/values.js';
import { toRecord } from '../routes.js';
import { html, useLayoutEffect } from '../ui.js';

/** The readable lines of the file; see messages/proofs/README.md. */
function factsOf(proof) {
  const [path, checkpoint, signatures] = proof.split('\n\n');
  const [origin, , , epoch] = checkpoint.split('\n');
  return {
    height: Number(path.match(/^index (\d+)$/m)[1]) + 1,
    chain: origin.split('/')[1],
    epoch: Number(epoch.split(' ')[1]),
    signers: signatures
      .trim()
      .split('\n')
      .map((line) => line.split(' ')[1]),
  };
}

async function load(name, key) {
  const path = rowPath(name, key);
  const proof = await fetchProof(path);
  const [table, { changes }] = await Promise.all([describeTable(name), get(`${path}/history`, { limit: 2 })]);
  const change = changes.find((x) => x.action !== 'retire');
  const facts = factsOf(proof);
  // Otherwise the page would show other values than the file has.
  if (change?.height !== facts.height || change.erased) throw new Failure({ code: 'proof_outdated' });
  return { ...facts, proof, table, change, madeMs: Date.now() };
}

const named = (label, name) => html`<${Name}>${label}<//> ${label !== name && html`<code>${name}</code>`}`;

function Row({ table, row }) {
  const value = (name) =>
    isEncrypted(table.fields[name])
      ? html`<${Withheld} icon="encrypted">${t('proof.encrypted')}<//>`
      : html`<${FieldValue} table=${table} name=${name} row=${row} />`;
  const label = (name) => named(labelOf(table, name), name);
  return html`<${Card} title=${t('proof.values')}><${Facts} of=${inOrder(table, Object.keys(row)).map((name) => [label(name), value(name)])} /><//>`;
}

const Sheet = ({ table, rowKey, change, chain, epoch, signers, madeMs }) => html`
  <p class="notice plain">${t('proof.unchecked', { node: live.session.node, account: live.session.account, time: zoned(madeMs) })}</p>
  <${Card} title=${t('proof.claim')}>
    <p class="padded">${t(change.after ? 'proof.stored' : 'proof.deleted')} ${change.migration && t('proof.migrated', change.migration)}</p>
    <${Facts} of=${[
      [t('table'), named(titleOf(table), table.table)],
      [t('proof.key'), html`<${Name}>${keyText(table, rowKey)}<//>`],
      [t('operation'), html`<code>${change.operation}</code>`],
      [t(change.migration ? 'proof.values_by' : 'author'), html`<${Name}>${change.author}<//>`],
      [t('block'), number(change.height)],
      [t('time'), zoned(change.time_ms)],
    ]} />
  <//>
  ${change.after && html`<${Row} table=${table} row=${change.after} />`}
  <${Card} title=${t('proof.signers')}>
    <${Facts} of=${[
      [t('proof.voters', { epoch }), html`<${Name}>${list(signers)}<//>`],
      [t('chain'), html`<code>${chain}</code>`],
    ]} />
  <//>
  <${Card} title=${t('proof.verify')}>
    <div class="padded commands">
      <p>${withCode(t('proof.verify.run', { file: proofFile(table.table, rowKey) }))}</p>
      <pre tabindex="0" translate=${false}>${verifyCommand(proofFile(table.table, rowKey))}</pre>
      <p>${t('proof.verify.compare')}</p>
    </div>
  <//>
  <${Card} title=${t('proof.limits')}>
    <div class="padded commands">${['last', 'author', 'true'].map((each) => html`<p>${t(`proof.limits.${each}`)}</p>`)}</div>
  <//>`;

export function ProofPage({ parts: [name, ...key] }) {
  const { data, busy, error, start, retry } = useQuery();
  useLayoutEffect(() => void start(() => load(name, key)), []);
  const actions =
    data &&
    html`
    <button onClick=${() => saveProof(data.proof, name, key)}>${t('proof.download')}</button>
    <${PrintButton} />`;
  return html`
    <${Page} title=${t('proof.title')} back=${[toRecord(name, key), t('proof.back')]} actions=${actions}>
      ${busy && html`<p class="loading" aria-busy="true">${t('loading')}</p>`}
      ${error && html`<${Problem} error=${error} retry=${retry} />`}
      ${data && html`<div class="stack sheet"><${Sheet} ...${data} rowKey=${key} /></div>`}
    <//>`;
}
