// One node of the picture, with its copies, the parties that it hosts, and theirs.
// A `party` is that of /v1/parties with its `copies`, and under a contract its `role`. `view` is described in picture.js.
import { clauses, list, t } from '../../format.js';
import { live } from '../../live.js';
import { conditionText, isInSync, toCopy, toneOfCopy } from '../../parts/copies.js';
import { toneOf } from '../../parts/health.js';
import { Icon } from '../../parts/icons.js';
import { DisplayName } from '../../parts/party.js';
import { to } from '../../routes.js';
import { html } from '../../ui.js';
import { CopyMark, CutMark, PartyMark } from './marks.js';

const maxNotes = 2;
const maxNamedPeers = 2;

const toParty = ({ party }) => to(['partner', party]);
const toneIn = (view, copy) => (view.areCopiesCurrent ? toneOfCopy(copy) : 'plain');
const directionOf = ({ sends, receives }) =>
  (sends || receives) && t(`picture.${sends && receives ? 'both' : sends ? 'sends' : 'receives'}`);
// "Unknown" alone would not tell a process that has ended from one that we cannot hear.
const stateText = (copy, view) =>
  ['silent', 'stopped'].includes(copy.cause) ? t(`picture.${copy.cause}`) : conditionText(copy, view.nowMs);
const factsOf = (copy, view) => [stateText(copy, view), view.isDirected && directionOf(copy)].filter(Boolean);

function describe({ party, display_name, role, state }) {
  const rights = Object.entries(role ?? {})
    .filter(([, extent]) => extent !== 'none')
    .map(([right, extent]) => t(`picture.${right}.${extent}`));
  return clauses([
    display_name ? `${party} (${display_name})` : party,
    ...(state === 'suspended' ? [t('party.state.suspended')] : []),
    ...(role && rights.length === 0 ? [t('picture.no_rights')] : rights),
  ]);
}

function Copy({ of: copy, view }) {
  const facts = factsOf(copy, view);
  const description = clauses([`${copy.party} · ${copy.name}`, ...facts]);
  return html`
    <a class="copy ${toneIn(view, copy)}" href=${toCopy(copy)} title=${description} aria-label=${description}>
      <${CopyMark} of=${copy} isDirected=${view.isDirected} />
      ${view.isDetailed && html`<bdi translate=${false}>${copy.name}</bdi><small>${facts.map((fact) => html`<span>${fact}</span>`)}</small>`}
    </a>`;
}

const Copies = ({ of: party, view }) =>
  party.copies.length > 0 &&
  html`
  <div class="copies-of">${party.copies.map((copy) => html`<${Copy} key=${toCopy(copy)} of=${copy} view=${view} />`)}</div>`;

const PartyLink = ({ of: party, hasMark, hasName, view }) => html`
  <a class="party-link" href=${toParty(party)} title=${describe(party)} aria-label=${describe(party)}>
    ${hasMark && html`<${PartyMark} role=${party.role} />`}
    ${hasName && html`<span><bdi translate=${false}>${party.party}</bdi>${view.isDetailed && html`<${DisplayName} text=${party.display_name} />`}</span>`}
  </a>`;

/** Returns [tone, text]. `health` is the node's entry in /v1/mesh, which lacks nodes that are not expected to be connected. */
function stateOf(party, health) {
  if (party.state !== 'active') return [party.state === 'left' ? 'bad' : 'plain', t(`party.state.${party.state}`)];
  if (!health || live.stale) return ['plain', t('picture.unknown')];
  if (health.state === 'behind' && health.lag) return ['warn', t('lag.blocks', { n: health.lag })];
  return [toneOf(health), t(health.state === 'ok' && !health.voter ? 'state.observer' : `state.${health.state}`)];
}

/** Where copies have no names, those in trouble get them here. If the node is silent, that says it all. */
function CopyNotes({ parties, view }) {
  const copies = parties.flatMap((party) => party.copies).filter((copy) => !isInSync(copy) && copy.cause !== 'node_silent');
  copies.sort((a, b) => a.rank - b.rank);
  return html`
    ${copies.slice(0, maxNotes).map(
      (copy) => html`
      <a key=${toCopy(copy)} class="note ${toneOfCopy(copy)} ${copy.party === parties[0].party ? 'own' : ''}" href=${toCopy(copy)}>
        <span><b translate=${false}>${copy.party === parties[0].party ? copy.name : copy.party}</b> <span>${stateText(copy, view)}</span></span>
      </a>`,
    )}
    ${copies.length > maxNotes && html`<a class="note plain" href="#/copies">${t('picture.more', { n: copies.length - maxNotes })}</a>`}`;
}

export function Node({ of: party, hosted, namesHosted, view }) {
  const health = live.mesh.nodes.find(({ node }) => node === party.party);
  const [tone, state] = stateOf(party, health);
  const lostPeers = view.cuts.filter((pair) => pair.includes(party.party)).map((pair) => pair.find((name) => name !== party.party));
  return html`
    <li class="station ${tone}">
      <div class="node" data-node=${party.party}>
        <div class="owner">
          <${PartyLink} of=${party} hasMark=${party.role} hasName view=${view} />
          <${Copies} of=${party} view=${view} />
        </div>
        ${Array.from(
          Map.groupBy(hosted, ({ tier }) => tier),
          ([tier, members]) => html`
          <div class="guests ${namesHosted ? 'named' : ''}">
            ${(tier !== party.tier || view.isDetailed) && html`<small>${t('picture.hosts', { tier: t(`tier.${tier}`) })}</small>`}
            ${members.map(
              (member) => html`
              <div key=${member.party} class="guest">
                <${PartyLink} of=${member} hasMark hasName=${namesHosted} view=${view} /><${Copies} of=${member} view=${view} />
              </div>`,
            )}
          </div>`,
        )}
        ${(tone !== 'good' || !health.voter) && html`<p class="note state"><${Icon} name=${tone} /><span>${state}</span></p>`}
        ${
          lostPeers.length > 0 &&
          html`
          <p class="note bad">
            ${view.isDetailed && html`<${CutMark} />`}
            <span>${lostPeers.length > maxNamedPeers ? t('picture.cut.many', { n: lostPeers.length }) : t('picture.cut', { names: list(lostPeers) })}</span>
          </p>`
        }
        ${!view.isDetailed && view.areCopiesCurrent && html`<${CopyNotes} parties=${[party, ...hosted]} view=${view} />`}
      </div>
    </li>`;
}
