// Proposals to change contracts, and the progress of those that run in steps (contracts/lifecycle.md).
import { get, rowPath, rowsOf } from '../api.js';
import { duration, hasText, number, t, time } from '../format.js';
import { useLoad } from '../live.js';
import { Badge, Card, Detail, Empty, Facts, Line, Loaded, Page, Table, withCode } from '../parts/basics.js';
import { Bar } from '../parts/icons.js';
import { to } from '../routes.js';
import { html } from '../ui.js';

const maxLines = 100;
const tones = { accepted: 'good', refused: 'bad', withdrawn: 'plain' };

const runsSteps = (progress) => Boolean(progress) && progress.phase !== 'done';
const hasEnded = (x) => x.state in tones && !runsSteps(x.progress);
const titleOf = (x) => t(`proposal.kind.${x.kind}`, x);
const State = ({ of }) => html`<${Badge} tone=${tones[of.state] ?? 'warn'}>${t(`proposal.state.${of.state}`)}<//>`;
const Name = ({ children }) => html`<bdi translate=${false}>${children}</bdi>`;

/** Of the nodes that report this figure, or 0. A faulty node can report any number. */
function median(verdicts, field) {
  const all = verdicts.map((x) => Number(x[field])).filter((x) => x > 0).sort((a, b) => a - b);
  return all[all.length >> 1] ?? 0;
}

async function loadProposals() {
  const [proposals, changes] = await Promise.all([rowsOf('mesh.proposals'), rowsOf('mesh.progress')]);
  const progress = new Map(changes.map((x) => [x.proposal, x]));
  return proposals.map((x) => ({ ...x, progress: progress.get(x.id) }))
    .sort((a, b) => hasEnded(a) - hasEnded(b) || b.height - a.height || b.position - a.position);
}

export function Proposals() {
  const loaded = useLoad(loadProposals, (all) => all.slice(0, maxLines).map((x) => x.id));
  return html`
    <${Page} title=${t('proposals')} back=${['#/mesh', t('mesh')]}>
      <${Loaded} from=${loaded}>${(all) => html`
        <${Card}>
          ${all.length === 0 && html`<${Empty} hint=${t('proposals.hint')}>${t('proposals.none')}<//>`}
          ${all.slice(0, maxLines).map((x) => html`
            <${Line} href=${to(['proposal', x.id])} end=${html`<${State} of=${x} />`}
              note=${runsSteps(x.progress) ? t(`phase.${x.progress.phase}`) : `${x.proposer} · ${time(x.time_ms)}`}>
              ${titleOf(x)}
            <//>`)}
          ${all.length > maxLines && html`<footer class="muted">${t('only_first', { n: maxLines })}</footer>`}
        <//>`}
      <//>
    <//>`;
}

async function loadProposal(id) {
  const { row } = await get(rowPath('mesh.proposals', [id]));
  const [verdicts, votes, [progress], [misfit]] = await Promise.all(
    ['verdicts', 'approvals', 'progress', 'misfits'].map((table) => rowsOf(`mesh.${table}`, { proposal: id })));
  return { ...row, verdicts, votes, progress, misfit };
}

function Progress({ id, progress, verdicts }) {
  const [rows, total] = [Number(progress.rows), median(verdicts, 'rows')];
  // The total is from the time of verification, so a phase can visit more.
  const hasTotal = progress.phase !== 'undoing' && rows < total;
  const remainingMs = hasTotal && rows > 0 ? (progress.time_ms - progress.phase_ms) * (total - rows) / rows : 0;
  return html`
    <${Card} title=${t(`phase.${progress.phase}`)} actions=${hasTotal && t('progress.percent', { n: Math.floor(100 * rows / total) })}>
      <div class="change steps">
        ${hasTotal && html`<${Bar} share=${rows / total} tone="good" />`}
        <p>${withCode(t(`phase.${progress.phase}.about`, { id }))}</p>
      </div>
      <${Facts} of=${[
        [t('table'), html`<a href=${to(['table', progress.table])}>${progress.table}</a>`],
        [t('progress.rows'), hasTotal ? t('progress.of', { rows, total }) : number(rows)],
        remainingMs > 0 && [t('progress.remaining'), t('progress.about', { time: duration(Math.max(remainingMs, 1000)) })],
        [t('progress.last_step'), time(progress.time_ms)],
      ]} />
    <//>`;
}

function factsOf(x) {
  const seconds = median(x.verdicts, 'seconds');
  const row = x.misfit?.row ?? x.outcome_row;
  const outcome = [`proposal.outcome.${x.outcome}`, 'proposal.outcome.other'].find(hasText);
  return [
    [t('state'), html`<${State} of=${x} />`],
    x.outcome && [t('result'), html`${t(outcome)}${outcome.endsWith('.other') && html`<${Detail} text=${x.outcome} />`}`],
    x.outcome_table && [t('table'), html`<${Name}>${x.outcome_table}<//>`],
    row && [t('proposal.row'), html`<${Name}>${row}<//>`],
    x.outcome_cause && [t('proposal.cause'), html`
      ${hasText(`code.${x.outcome_cause}`) && t(`code.${x.outcome_cause}`)}
      <${Detail} text=${[x.outcome_cause, x.outcome_detail].join(' ')} />`],
    seconds > 0 && !hasEnded(x) && [t('proposal.estimate'), t('progress.about', { time: duration(1000 * seconds) })],
    [t('author'), x.proposer],
    [t('time'), time(x.time_ms)],
    x.reason && [t('proposal.reason'), html`<${Name}>${x.reason}<//>`],
  ];
}

function Nodes({ verdicts, votes }) {
  const at = (rows, node) => rows.find((x) => x.node === node);
  const nodes = [...new Set([...verdicts, ...votes].map((x) => x.node))].sort();
  const answer = (kind, yes) => html`<${Badge} tone=${yes ? 'good' : 'bad'}>${t(`proposal.${kind}.${yes}`)}<//>`;
  const verdictOf = (x) => x && html`${answer('verdict', x.good)}<${Detail} text=${x.findings} />`;
  const voteOf = (x) => x && html`${answer('vote', x.approve)}${x.reason && html`<small><${Name}>${x.reason}<//></small>`}`;
  return nodes.length > 0 && html`
    <${Card} title=${t('proposal.verdicts')}>
      <${Table} rows=${nodes} columns=${[
        [t('proposal.node'), (node) => node],
        [t('proposal.verdict'), (node) => verdictOf(at(verdicts, node))],
        [t('proposal.vote'), (node) => voteOf(at(votes, node))],
      ]} />
    <//>`;
}

export function Proposal({ parts: [id] }) {
  const loaded = useLoad(() => loadProposal(id));
  return html`
    <${Page} title=${loaded.data ? titleOf(loaded.data) : t('proposals')} about=${html`<code>${id}</code>`} back=${['#/proposals', t('proposals')]}>
      <${Loaded} from=${loaded}>${(x) => html`
        ${runsSteps(x.progress) && html`<${Progress} ...${x} />`}
        <div class="halves"><${Card} title=${t('proposal')}><${Facts} of=${factsOf(x)} /><//><${Nodes} ...${x} /></div>`}
      <//>
    <//>`;
}
