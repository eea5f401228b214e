// Open votes on nodes, parties, budgets and the mesh version (contracts/membership.md).
import { get, rowPath, rowsOf } from '../api.js';
import { list, number, size, t, time } from '../format.js';
import { isGuest, live, useLoad } from '../live.js';
import { Action } from '../parts/action.js';
import { atThisNode, isVoter, Name, Shell, Warning } from '../parts/admin.js';
import { Badge, Card, Empty, Facts, Line, Loaded, Page, withCode } from '../parts/basics.js';
import { to } from '../routes.js';
import { html } from '../ui.js';
import { ListEntries } from './parties.js';

// The subject of set_parties is already the digest of its list.
const hrefOf = (x) => to(['membership', x.action, x.subject, ...(x.action === 'set_parties' ? [] : [x.arguments_digest])]);
const titleOf = (x) => t(x.subject === '*' ? 'membership.all_budgets' : `membership.${x.action}`, x);
const supportersOf = (x) => list(x.votes.map((vote) => vote.node));
const countOf = (x) => t('votes.of', { n: x.votes.length, needed: x.mesh.quorum });

export const awaitsVote = ({ mesh, votes }) =>
  live.session.admin && isVoter(mesh, live.session.home) && !votes.some((x) => x.node === live.session.home);
export const membershipTask = (x) => ({
  href: hrefOf(x),
  icon: 'admin',
  text: t('task.vote', { title: titleOf(x) }),
  note: supportersOf(x),
});
export const membershipLine = (x) => html`
  <${Line} href=${hrefOf(x)} note=${supportersOf(x)} end=${html`<${Badge} tone="warn">${countOf(x)}<//>`}>${titleOf(x)}<//>`;

/** Lists {id, action, subject, arguments_digest, votes, mesh}: one for each set of equal votes that still count. */
export async function loadMembershipProposals() {
  const all = await rowsOf('mesh.node_votes');
  if (all.length === 0) return [];
  const mesh = await get('/v1/nodes');
  const counting = all.filter((x) => Number(x.time_ms) + mesh.vote_lifetime_ms > mesh.now_ms && isVoter(mesh, x.node));
  return Array.from(Map.groupBy(counting, hrefOf), ([id, votes]) => ({ ...votes[0], id, votes, mesh }));
}

/** The table has only their digest. The node compares it with the operation of a vote. */
async function argumentsOf({ action, subject, arguments_digest, votes }) {
  for (const { node } of votes) {
    const [vote] = (await get(`${rowPath('mesh.node_votes', [action, subject, node])}/history`, { limit: 1 })).changes;
    const { vote_arguments: known } = await get(`/v1/operations/${vote.operation}/trace`, {
      author: vote.author,
      height: vote.height,
      calls: true,
    });
    if (known?.[arguments_digest]) return known[arguments_digest];
  }
}

/** Of the invitation with these arguments, as in tools/common/membership/invitation.cpp. It is never shown, so that it must be asked for. */
async function fingerprintOf({ name: node, tier, address, link_key, observer }) {
  const fields = { chain: live.session.chain, purpose: observer ? 'observer' : 'voter', node, tier, address, link_key };
  const text = new TextEncoder().encode(`tallymesh invitation 1\n${JSON.stringify(fields)}`);
  const digest = await crypto.subtle.digest('SHA-256', text);
  return Array.from(new Uint8Array(digest, 0, 16), (x) => x.toString(16).padStart(2, '0')).join('');
}

async function loadMembershipProposal(id) {
  const found = (await loadMembershipProposals()).find((x) => x.id === id);
  if (!found) return {};
  const [{ parties, changes }, keys] = await Promise.all([
    get('/v1/parties', { list: found.subject }),
    found.action === 'remove_node' && get('/v1/encryption').catch(() => null),
  ]);
  const given = found.action === 'set_parties' ? changes[0] : await argumentsOf(found);
  return {
    ...found,
    given,
    keys,
    parties,
    fingerprint: found.action === 'add_node' && given && crypto.subtle && (await fingerprintOf(given)),
  };
}

/** The key of a text that says why `tally node` would not vote now. */
function failedPreconditionTo({ action, subject, mesh }) {
  const others = mesh.nodes.filter((x) => x.node !== subject);
  if (mesh.nodes.filter((x) => x.votes).length < mesh.quorum) return 'membership.no_quorum';
  if (action === 'move_node' && others.filter((x) => x.votes).length < mesh.quorum) return 'membership.too_few_alive';
  if (action === 'add_node' && others.some((x) => x.role === 'candidate' && !x.up)) return 'membership.stopped_candidates';
  if (action !== 'remove_node' || mesh.nodes.find((x) => x.node === subject)?.role !== 'voter') return null;
  const left = others.filter((x) => x.role === 'voter');
  if (left.length < mesh.min_voters) return 'code.refused_by_contract.too_few_voters';
  return left.filter((x) => x.votes).length < mesh.quorum_after_removal ? 'membership.too_few_alive' : null;
}

/** For the votes that a session cannot cast. The contract has checked names and addresses. */
function commandFor({ action, subject, given, parties }) {
  if (action === 'add_node' && parties.some((x) => x.party === subject))
    return `node add ${subject} --invitation ${subject}.invitation --fingerprint FINGERPRINT`;
  if (action === 'rekey_node') return `node rekey ${subject} --invitation ${subject}.invitation --fingerprint FINGERPRINT`;
  if (action === 'set_parties') return `party approve ${subject}`;
  if (action === 'give_up_history') return `node give-up-history ${subject}`;
  if (action === 'upgrade_vm') return `node upgrade --to ${given?.version.match(/^mesh version (\d+)/)?.[1] ?? 'NUMBER'}`;
  return action === 'move_node' && subject === live.session.home ? `node move ${subject} '${given?.address ?? 'ADDRESS'}'` : null;
}

function factsOf({ action, subject, mesh, given = {} }) {
  const code = (text) => html`<code>${text}</code>`;
  const changed = (before, after) => (before && before !== after ? html`${code(before)} → ${code(after)}` : code(after));
  const node = mesh.nodes.find((x) => x.node === subject);
  return [
    action === 'add_node' && given.name && [t('membership.role'), t(given.observer ? 'membership.observer' : 'membership.voter')],
    given.tier && [t('membership.tier'), code(given.tier)],
    given.address && [t('membership.address'), changed(node?.address, given.address)],
    given.link_key && [t('membership.key'), code(given.link_key)],
    given.bytes_per_day && [t('membership.budget'), `${size(Number(given.bytes_per_day))} (${number(given.bytes_per_day)} B)`],
    given.version && [t('membership.vm'), changed(mesh.vm, given.version)],
    given.prices && [t('membership.prices'), code(given.prices)],
  ].filter(Boolean);
}

/** What the screen and the dialog both show. */
function Change({ of: x }) {
  const facts = factsOf(x);
  const soleFields = (x.keys?.fields ?? []).filter(({ nodes }) => nodes.some((each) => each.node === x.subject && each.alone > 0));
  const hosted = x.action === 'remove_node' ? x.parties.filter(({ host }) => host === x.subject) : [];
  const taken = x.action === 'add_node' && x.parties.find(({ party, host }) => party === x.subject && host);
  return html`
    <div class="commands">
      <p>${t(`membership.${x.action}.about`, x)}</p>
      ${!x.given && html`<${Warning}>${t('membership.unknown')}<//>`}
      ${x.given?.force && html`<${Warning}>${t('membership.force', x)}<//>`}
      ${hosted.length > 0 && html`<${Warning}>${t('membership.hosts', { ...x, n: hosted.length })}<//>`}
      ${taken && html`<${Warning}>${t('membership.takes_party', taken)}<//>`}
      ${x.action === 'upgrade_vm' && x.mesh.upgrade?.waits_for.length > 0 && html`<${Warning}>${t('upgrade.waits', { ...x.mesh.upgrade, nodes: list(x.mesh.upgrade.waits_for) })}<//>`}
      ${x.keys === null && html`<${Warning}>${t('membership.keys_unknown', x)}<//>`}
      ${soleFields.map(({ field }) => html`<${Warning}>${withCode(t('membership.sole_keys', { ...x, field }))}<//>`)}
      ${facts.length > 0 && html`<${Facts} of=${facts} />`}
      ${x.given?.parties && html`<${ListEntries} entries=${x.given.parties} parties=${x.parties} />`}
    </div>`;
}

function OwnVote({ of: x }) {
  const [command, failedPrecondition] = [commandFor(x), failedPreconditionTo(x)];
  if (command) return html`<p>${withCode(t(`membership.${x.action}.command`, x))}</p><${Shell} line=${atThisNode(command)} />`;
  if (failedPrecondition) return html`<${Warning}>${t(failedPrecondition)}<//>`;
  const isNew = x.action === 'add_node';
  const digits = ({ fingerprint = '' }) => fingerprint.toLowerCase().replace(/[\s-]/g, '');
  const isConfirmed = (values) => !isNew || digits(values) === x.fingerprint;
  const Form = ({ values, set }) => html`
    <${Change} of=${x} />
    ${
      isNew &&
      html`
      <label>${t('membership.fingerprint', x)}
        <input name="fingerprint" autocomplete="off" onInput=${(event) => set('fingerprint', event.target.value)} />
        ${digits(values).length >= 32 && !isConfirmed(values) && html`<small class="fault" role="alert">${t('membership.fingerprint.other')}</small>`}
      </label>`
    }`;
  // A vote counts only with votes that have the same arguments.
  return (
    x.given &&
    html`
    <div class="actions">
      <${Action} primary label=${t('vote.approve')} call="mesh.${x.action}" signed=${isGuest()} args=${(values) => (isConfirmed(values) ? x.given : null)}
        about=${t('membership.approve.about', { node: live.session.home, title: titleOf(x) })} Form=${Form} />
    </div>
    ${isNew && html`<p class="muted">${withCode(t('membership.welcome', x))}</p>`}`
  );
}

export function MembershipProposal({ parts: [action, subject, arguments_digest] }) {
  const loaded = useLoad(() => loadMembershipProposal(hrefOf({ action, subject, arguments_digest })));
  return html`
    <${Page} title=${loaded.data?.id ? titleOf(loaded.data) : t('proposal')} back=${['#/proposals', t('proposals')]}>
      <${Loaded} from=${loaded}>${(x) =>
        !x.id
          ? html`<${Card}><${Empty} hint=${t('membership.ended.hint')}>${t('membership.ended')}<//><//>`
          : html`
        <${Card} title=${t('effect')}><div class="change"><${Change} of=${x} /></div><//>
        <${Card} title=${t('votes')} actions=${html`<${Badge} tone="warn">${countOf(x)}<//>`}>
          <${Facts} of=${x.votes.map((vote) => [html`<${Name}>${vote.node}<//>`, t('membership.until', { time: time(Number(vote.time_ms) + x.mesh.vote_lifetime_ms) })])} />
          ${awaitsVote(x) && html`<div class="change commands"><${OwnVote} of=${x} /><p class="muted">${t('membership.against')}</p></div>`}
        <//>`}
      <//>
    <//>`;
}
