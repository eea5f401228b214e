// The versions that a contract has had, and the votes that brought each into force.
import { get, rowsOf } from '../../api.js';
import { t, time } from '../../format.js';
import { useLoad } from '../../live.js';
import { Badge, Card, Facts, Loaded, Pager, Table, Value } from '../../parts/basics.js';
import { AccountName, PartyName } from '../../parts/party.js';
import { to } from '../../routes.js';
import { html, useLayoutEffect, useState } from '../../ui.js';
import { hasEnded, proposalLine, Vote } from '../proposals.js';

const pageVersions = 10;
const maxOtherProposals = 100;
const pauseMs = 30000; // the votes of an accepted proposal do not change

const broughtVersion = ({ kind, state }) => state === 'accepted' && (kind === 'install' || kind === 'rollback');

/**
 * Lists {version, digest, height, proposal}, newest first. The version of the genesis has no proposal, and the height 0.
 * mesh.versions has one row for each source, which a rollback overwrites. So only the proposals have the whole history.
 */
export async function loadVersions(contract, proposals) {
  const versions = proposals
    .filter(broughtVersion)
    .map((proposal) => ({ version: proposal.version, digest: proposal.digest, height: Number(proposal.decided_height), proposal }))
    .sort((a, b) => b.height - a.height);
  if (versions.length === 0) return [{ version: contract.version, digest: contract.digest, height: 0 }];
  const { base } = versions.at(-1).proposal;
  const genesis = base ? await rowsOf('mesh.versions', { contract: contract.contract, digest: base }) : [];
  return [...versions, ...genesis.map(({ version, digest }) => ({ version, digest, height: 0 }))];
}

/** An old block can be missing on this node. Then its time is left out. */
export function Since({ height }) {
  const [block, setBlock] = useState();
  useLayoutEffect(() => void (height > 0 && get(`/v1/blocks/${height}`).then(setBlock, () => {})), []);
  if (height === 0) return t('contract.genesis');
  return html`<p><a href=${to(['block', height])}>${t('block.number', { height })}</a>${block && ` · ${time(block.time_ms)}`}</p>`;
}

function Votes({ proposal }) {
  const loaded = useLoad(() => rowsOf('mesh.approvals', { proposal }), undefined, pauseMs);
  return html`
    <${Loaded} from=${loaded}>${(votes) => html`
      <${Table} rows=${votes.toSorted((a, b) => a.time_ms - b.time_ms)} columns=${[
        [t('proposal.node'), ({ node }) => html`<${PartyName} name=${node} />`],
        [
          t('proposal.vote'),
          (vote) => html`<${Vote} of=${vote} />${vote.reason && html`<small><${Value} of=${vote.reason} /></small>`}`,
          'wrapped',
        ],
        [t('author'), ({ account }) => html`<${AccountName} name=${account} />`, 'wide'],
        [t('time'), (vote) => time(vote.time_ms), 'wrapped'],
      ]} />`}
    <//>`;
}

const Version = ({ contract, version, digest, height, proposal, isPresent }) => html`
  <${Card} title=${html`
    ${t(proposal?.kind === 'rollback' ? 'contract.restored' : 'version', { version })}
    ${' '}<${Badge} tone=${isPresent ? 'good' : 'plain'}>${t(isPresent ? 'contract.present' : 'contract.replaced')}<//>`} actions=${html`
    ${proposal && html`<a href=${to(['proposal', proposal.id])}>${t('contract.proposal')}</a>`}
    <a href=${to(['contract', contract, 'source'], { digest })}>${t('contract.tab.source')}</a>`}>
    <${Facts} of=${[
      [t(isPresent ? 'contract.since' : 'contract.from'), html`<${Since} height=${height} />`],
      proposal && [t('proposal.proposer'), html`<${AccountName} name=${proposal.proposer} /> · ${time(proposal.time_ms)}`],
      proposal?.reason && [t('proposal.reason'), html`<${Value} of=${proposal.reason} />`],
    ]} />
    ${proposal ? html`<${Votes} proposal=${proposal.id} />` : html`<footer class="muted">${t('contract.genesis.about')}</footer>`}
  <//>`;

/** `from` is the number of newer versions that the page skips. */
export function Versions({ contract, versions, proposals, from }) {
  const first = Math.max(Number.parseInt(from) || 0, 0);
  const end = first + pageVersions;
  const others = proposals.filter((proposal) => hasEnded(proposal) && !broughtVersion(proposal));
  return html`
    <div class="cards declared">
      ${versions.slice(first, end).map(
        (version) => html`
        <${Version} key=${version.proposal?.id ?? 'genesis'} contract=${contract.contract} isPresent=${version === versions[0]} ...${version} />`,
      )}
      <${Pager} name="from" next=${end < versions.length && end} />
      ${
        others.length > 0 &&
        html`
        <${Card} title=${t('contract.other_proposals')}>
          ${others.slice(0, maxOtherProposals).map(proposalLine)}
          ${others.length > maxOtherProposals && html`<footer class="muted">${t('only_first', { n: maxOtherProposals })}</footer>`}
        <//>`
      }
    </div>`;
}
