// Proposals to change contracts, the votes on them, and the progress of those that run in steps (CONTRACTS.md).
import { get, rowPath, rowsOf } from '../api.js';
import { duration, hasText, list, number, t, time } from '../format.js';
import { isGuest, live, mayOperateNode, now, useLoad } from '../live.js';
import { Action, TextInput } from '../parts/action.js';
import { AdminPage, isVoter, Name, Warning } from '../parts/admin.js';
import { Badge, Card, Detail, Empty, Facts, Line, Loaded, Page, Table, Value, withCode } from '../parts/basics.js';
import { Bar } from '../parts/icons.js';
import { AccountName, loadParties, PartyName } from '../parts/party.js';
import { compareSources, Differences, Source } from '../parts/source.js';
import { to } from '../routes.js';
import { html, useRef } from '../ui.js';
import { awaitsVote, loadMembershipProposals, membershipLine, membershipTask } from './membership.js';

const maxLines = 100;
const tones = { accepted: 'good', refused: 'bad', withdrawn: 'plain' };

const runsSteps = (progress) => Boolean(progress) && progress.phase !== 'done';
// The chain closes an expired proposal only when an operation reads it.
const hasExpired = (x) => ['verifying', 'voting'].includes(x.state) && now() > Number(x.until_ms);
const isOpen = (x) => ['verifying', 'voting'].includes(x.state) && !hasExpired(x);
export const hasEnded = (x) => hasExpired(x) || (x.state in tones && !runsSteps(x.progress));
const titleOf = (x) => t(`proposal.kind.${x.kind}`, x);
const State = ({ of }) =>
  hasExpired(of)
    ? html`<${Badge}>${t('proposal.expired')}<//>`
    : html`<${Badge} tone=${tones[of.state] ?? 'warn'}>${t(`proposal.state.${of.state}`)}<//>`;
const ownVote = (votes) => votes.find((x) => x.node === live.session.home);
export const Vote = ({ of }) =>
  of
    ? html`<${Badge} tone=${of.approve ? 'good' : 'bad'}>${t(`proposal.vote.${of.approve}`)}<//>`
    : html`<span class="muted">${t('proposal.vote.none')}</span>`;

const rulesFor = (rules, contract) =>
  rules.find((x) => x.contract === contract) ??
  rules.find((x) => x.contract === '*') ?? { propose: 'admins', approve: 'admins', approvals: '0', verdicts: '0' };

/** As is_named in contracts/execution/builtin_rows.cpp. */
function mayVote(rule, mesh) {
  const { account, admin, home, tier } = live.session;
  const names = ['anyone', account, home, tier, admin && 'admins'];
  return isVoter(mesh, home) && rule.approve.split(/[, ]/).some((each) => names.includes(each));
}

/** What waits for the vote of this account. Each task is a function, because the language can change. */
export async function loadVotingTasks() {
  const [voting, onNodes] = await Promise.all([
    rowsOf('mesh.proposals', { state: 'voting' }),
    mayOperateNode() ? loadMembershipProposals() : [],
  ]);
  const tasks = onNodes.filter(awaitsVote).map((x) => () => membershipTask(x));
  const open = voting.filter(isOpen);
  if (open.length === 0) return tasks;
  const [rules, mesh] = await Promise.all([rowsOf('mesh.rules'), get('/v1/nodes')]);
  const allowed = open.filter((x) => mayVote(rulesFor(rules, x.contract), mesh));
  const votes = await Promise.all(allowed.map((x) => rowsOf('mesh.approvals', { proposal: x.id })));
  return tasks.concat(
    allowed
      .filter((_, i) => !ownVote(votes[i]))
      .map((x) => () => ({
        href: to(['proposal', x.id]),
        icon: 'admin',
        text: t('task.vote', { title: titleOf(x) }),
        note: x.proposer,
      })),
  );
}

/** Of the nodes that report this figure, or 0. A faulty node can report any number. */
function median(verdicts, field) {
  const all = verdicts
    .map((x) => Number(x[field]))
    .filter((x) => x > 0)
    .sort((a, b) => a - b);
  return all[all.length >> 1] ?? 0;
}

/** Those in progress come first, then the newest. */
export async function loadProposals(query) {
  const [proposals, changes] = await Promise.all([rowsOf('mesh.proposals', query), rowsOf('mesh.progress')]);
  const progress = new Map(changes.map((x) => [x.proposal, x]));
  return proposals
    .map((x) => ({ ...x, progress: progress.get(x.id) }))
    .sort((a, b) => hasEnded(a) - hasEnded(b) || b.height - a.height || b.position - a.position);
}

export const proposalLine = (proposal) => html`
  <${Line} href=${to(['proposal', proposal.id])} end=${html`<${State} of=${proposal} />`}
    note=${runsSteps(proposal.progress) ? t(`phase.${proposal.progress.phase}`) : `${proposal.proposer} · ${time(proposal.time_ms)}`}>
    ${titleOf(proposal)}
  <//>`;

export function Proposals() {
  const loaded = useLoad(
    () => Promise.all([loadMembershipProposals(), loadProposals()]),
    (lists) =>
      lists
        .flat()
        .slice(0, maxLines)
        .map((x) => x.id),
  );
  return html`
    <${AdminPage} tab="proposals">
      <${Loaded} from=${loaded}>${([onNodes, all]) => html`
        ${onNodes.length > 0 && html`<${Card} title=${t('proposals.nodes')}>${onNodes.map(membershipLine)}<//>`}
        <${Card} title=${t('proposals.contracts')}>
          ${all.length === 0 && html`<${Empty} hint=${t('proposals.hint')}>${t('proposals.none')}<//>`}
          ${all.slice(0, maxLines).map(proposalLine)}
          ${all.length > maxLines && html`<footer class="muted">${t('only_first', { n: maxLines })}</footer>`}
        <//>`}
      <//>
    <//>`;
}

/** `cache` keeps the comparison of the sources, which never change. */
async function loadProposal(id, cache) {
  const { row } = await get(rowPath('mesh.proposals', [id]));
  const [rules, mesh, parties, verdicts, votes, [progress], invalidRows] = await Promise.all([
    rowsOf('mesh.rules'),
    get('/v1/nodes'),
    loadParties(),
    ...['verdicts', 'approvals', 'progress'].map((table) => rowsOf(`mesh.${table}`, { proposal: id })),
    rowsOf('mesh.invalid_rows', { proposal: id }, maxLines),
  ]);
  if (row.digest) cache.sources ??= await compareSources(row);
  // The fields `approvals` and `verdicts` of the row are those of proposed rules.
  return {
    ...row,
    proposed: row,
    rule: rulesFor(rules, row.contract),
    mesh,
    parties,
    sources: cache.sources,
    verdicts,
    votes,
    progress,
    invalidRows,
  };
}

const Cause = ({ code, detail }) => html`${hasText(`code.${code}`) && t(`code.${code}`)} <${Detail} text=${[code, detail].join(' ')} />`;

/** The node names only the rows that this account may read. */
const Waiting = ({ progress, invalidRows }) => html`
  <${Card} title=${t('phase.waiting')}>
    <div class="change steps"><p>${t('phase.waiting.about')}</p></div>
    ${
      invalidRows.length > 0 &&
      html`<${Table} rows=${invalidRows} columns=${[
        [t('table'), (x) => html`<a href=${to(['table', x.table])}>${x.table}</a>`],
        [t('proposal.row'), (x) => html`<${Name}>${x.row}<//>`],
        [t('proposal.cause'), (x) => html`<${Cause} code=${x.cause} detail=${x.detail} />`, 'wrapped'],
      ]} />`
    }
    ${invalidRows.length < progress.invalid_rows && html`<footer class="muted">${t('invalid_rows.more', { shown: invalidRows.length, total: Number(progress.invalid_rows) })}</footer>`}
  <//>`;

function Progress({ id, progress, verdicts }) {
  const [rows, total] = [Number(progress.rows), median(verdicts, 'rows')];
  // The total is from the time of verification, so a phase can visit more.
  const hasTotal = progress.phase !== 'undoing' && rows < total;
  const remainingMs = hasTotal && rows > 0 ? ((progress.time_ms - progress.phase_ms) * (total - rows)) / rows : 0;
  return html`
    <${Card} title=${t(`phase.${progress.phase}`)} actions=${hasTotal && t('progress.percent', { n: Math.floor((100 * rows) / total) })}>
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

/** As `threshold` in contracts/builtin/mesh/lifecycle.cpp. */
function approvalsNeeded({ rule, mesh }) {
  const faulty = mesh.nodes.filter((each) => isVoter(mesh, each.node)).length - mesh.quorum;
  return rule.approvals === '0' ? mesh.quorum : Math.max(Number(rule.approvals), faulty + 1);
}

function factsOf(x) {
  const seconds = median(x.verdicts, 'seconds');
  const row = x.outcome_table && (x.invalidRows[0]?.row ?? x.outcome_row);
  const own = ownVote(x.votes);
  const against = x.votes.filter((each) => !each.approve).map((each) => each.node);
  const outcome = [`proposal.outcome.${x.outcome}`, 'proposal.outcome.other'].find(hasText);
  return [
    [t('proposal.proposer'), html`<${AccountName} name=${x.proposer} /> · ${time(x.time_ms)}`],
    [t('proposal.reason'), x.reason ? html`<${Value} of=${x.reason} />` : html`<i class="muted">${t('proposal.no_reason')}</i>`],
    [t('effect'), t(x.kind === 'install' && !x.base ? 'effect.new' : x.contract === '*' ? 'effect.all_rules' : `effect.${x.kind}`, x)],
    [t('state'), html`<${State} of=${x} />`],
    x.outcome && [t('result'), html`${t(outcome)}${outcome.endsWith('.other') && html`<${Detail} text=${x.outcome} />`}`],
    x.outcome_table && [t('table'), html`<${Name}>${x.outcome_table}<//>`],
    row && [t('proposal.row'), html`<${Name}>${row}<//>`],
    x.outcome_cause && [t('proposal.cause'), html`<${Cause} code=${x.outcome_cause} detail=${x.outcome_detail} />`],
    seconds > 0 && !hasEnded(x) && [t('proposal.estimate'), t('progress.about', { time: duration(1000 * seconds) })],
    isOpen(x) && [t('votes'), t('votes.of', { n: x.votes.filter((each) => each.approve).length, needed: approvalsNeeded(x) })],
    against.length > 0 && [t('votes.against'), t('votes.by', { n: against.length, names: list(against) })],
    (own || (isOpen(x) && isVoter(x.mesh, live.session.home))) && [t('vote.own', live.session), html`<${Vote} of=${own} />`],
    isOpen(x) && [t('deadline'), time(x.until_ms)],
    x.contract !== '*' && [t('contract'), html`<a href=${to(['contract', x.contract])}>${x.contract}</a>`],
  ];
}

function Nodes({ verdicts, votes }) {
  const at = (rows, node) => rows.find((x) => x.node === node);
  const nodes = [...new Set([...verdicts, ...votes].map((x) => x.node))].sort();
  const verdictOf = (x) =>
    x &&
    html`
    <${Badge} tone=${x.good ? 'plain' : 'bad'}>${t(`proposal.verdict.${x.good}`)}<//>
    <small>${t('verdict.checked', { tests: Number(x.tests), rows: Number(x.rows) })}</small>
    ${x.replayed !== '0' && html`<small>${t('verdict.replayed', { n: Number(x.replayed), differing: Number(x.differing) })}</small>`}
    <${Detail} text=${x.findings} />`;
  const voteOf = (x) => html`<${Vote} of=${x} />${x?.reason && html`<small><${Name}>${x.reason}<//></small>`}`;
  return (
    nodes.length > 0 &&
    html`
    <${Card} title=${t('proposal.verdicts')}>
      <${Table} rows=${nodes} columns=${[
        [t('proposal.node'), (node) => html`<${PartyName} name=${node} />`],
        [t('proposal.verdict'), (node) => verdictOf(at(verdicts, node)), 'wrapped'],
        [t('proposal.vote'), (node) => voteOf(at(votes, node)), 'wrapped'],
      ]} />
    <//>`
  );
}

function Rules({ before, after }) {
  const shown = (rule, field) => (rule[field] === '0' ? t('rules.quorum') : html`<code>${rule[field]}</code>`);
  return html`
    <${Table} rows=${['propose', 'approve', 'approvals', 'verdicts']} columns=${[
      [t('rules'), (field) => t(`rules.${field}`)],
      ...(before ? [[t('rules.now'), (field) => shown(before, field), 'wrapped']] : []),
      [t('rules.proposed'), (field) => shown(after, field), 'wrapped'],
    ]} />`;
}

/** The id of a proposal stands for one source, so a vote cannot count for another. */
function Votes({ of: x }) {
  if (!mayVote(x.rule, x.mesh) || !(isOpen(x) || x.state === 'activating')) return null;
  const failed = x.verdicts.filter((each) => !each.good).length;
  const Form =
    (action) =>
    ({ set }) => html`
    ${action === 'approve' && x.digest && html`<p>${t('proposal.digest')} <code>${x.digest}</code></p>`}
    ${action === 'approve' && failed > 0 && html`<${Warning}>${t('vote.failed', { n: failed })}<//>`}
    ${action === 'approve' && x.state === 'verifying' && html`<${Warning}>${t('vote.unverified')}<//>`}
    <${TextInput} label=${t('vote.reason')} param=${['mesh', 'reject', 'reason']} onText=${(text) => set('reason', text)} />`;
  const cast = ownVote(x.votes)?.approve;
  const isFirst = cast === undefined;
  return [cast !== false && 'reject', cast !== true && isOpen(x) && 'approve'].filter(Boolean).map(
    (action) => html`
    <${Action} key=${action} primary=${isFirst && action === 'approve'} label=${t(`vote.${action}${isFirst ? '' : '.instead'}`)}
      call="mesh.${action}" signed=${isGuest()} Form=${Form(action)}
      about=${t(isOpen(x) ? `vote.${action}.about` : 'vote.cancel.about', { node: live.session.home, title: titleOf(x) })}
      args=${(values) => ({ ...values, proposal: x.id })} />`,
  );
}

export function Proposal({ parts: [id] }) {
  const cache = useRef({}).current;
  const loaded = useLoad(() => loadProposal(id, cache));
  return html`
    <${Page} title=${loaded.data ? titleOf(loaded.data) : t('proposals')} back=${['#/proposals', t('proposals')]}
      actions=${loaded.data && html`<${Votes} of=${loaded.data} />`}>
      <${Loaded} from=${loaded}>${(x) => html`
        <${Card}><${Facts} of=${factsOf(x)} /><//>
        ${runsSteps(x.progress) && html`<${x.progress.phase === 'waiting' ? Waiting : Progress} ...${x} />`}
        ${x.kind === 'rules' && html`<${Card}><${Rules} before=${isOpen(x) && x.rule} after=${x.proposed} /><//>`}
        ${x.sources ? html`<${Differences} ...${x.sources} parties=${x.parties}><${Nodes} ...${x} /><//><${Source} ...${x.sources} />` : html`<${Nodes} ...${x} />`}
        <${Card}><${Facts} of=${[[t('proposal.id'), html`<code>${id}</code>`], x.digest && [t('proposal.digest'), html`<code>${x.digest}</code>`]]} /><//>`}
      <//>
    <//>`;
}
