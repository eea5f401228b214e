// The picture of the mesh: a band for each tier, in which the nodes hang on one line, the chain.
//
// 42 nodes have 861 links, which would hide everything else. So the line stands for all healthy links, and only broken ones are drawn.
// The layout is a CSS grid and no graph layout: names stay upright and never overlap, each node keeps its place when another fails,
// and the same elements wrap on a phone.
import { clauses, number, shortList, t } from '../../format.js';
import { useLive } from '../../live.js';
import { Card, Problem } from '../../parts/basics.js';
import { useCopies } from '../../parts/copies.js';
import { surveyLinks } from '../../parts/network.js';
import { currentRoute, to } from '../../routes.js';
import { html, useMemo, useState } from '../../ui.js';
import { Cuts } from './cuts.js';
import { CopyMark, CutMark, PartyMark } from './marks.js';
import { Node } from './node.js';
import { roleOf, useContracts, useRights } from './roles.js';

const tiers = ['level1', 'level2', 'service', 'level3'];
const maxNodesInOneRow = 5;
const maxDetailedItems = 30; // parties and copies
const maxNamedInTier = 8; // hosted parties
const maxNamedHolders = 5;
const legendTones = { in_sync: 'good', behind: 'warn', unknown: 'warn', waiting: 'bad', differing: 'bad' };

/** The query of the address, and a function that changes it. A new address would load the screen again, and take the focus from the control. */
function useQuery() {
  const [, update] = useState();
  const { query } = currentRoute();
  return [
    query,
    (changes) => {
      history.replaceState(null, '', to(['mesh'], { ...query, ...changes }));
      update({});
    },
  ];
}

/** Under a contract, only the copies that have it, in the condition of that contract. `rank` is lowest for the worst. */
function shownCopies({ data, current }, contract) {
  return (data?.copies ?? []).flatMap((copy, rank) => {
    const condition = contract ? copy.contracts.find((part) => part.contract === contract.contract) : copy;
    return condition
      ? { ...condition, party: copy.party, kind: copy.kind, name: copy.name, rank, ...(!current && { state: 'unknown', cause: 'none' }) }
      : [];
  });
}

/** Names whole tiers instead of their parties. */
function holdersText(holders, parties) {
  const isWhole = (tier) => parties.every((party) => party.tier !== tier || holders.includes(party));
  const wholeTiers = tiers.filter((tier) => isWhole(tier) && holders.filter((party) => party.tier === tier).length > 1);
  const others = holders.filter((party) => !wholeTiers.includes(party.tier));
  return shortList([...wholeTiers.map((tier) => t(`tier.${tier}`)), ...others.map(({ party }) => party)], maxNamedHolders);
}

/** Explains the symbols of a contract, and says who has each. */
function Roles({ parties, copies }) {
  const rights = ['write', 'read'].flatMap((right) =>
    ['all', 'own'].map((extent) => {
      const holders = parties.filter(({ role }) => role?.[right] === extent);
      return (
        holders.length > 0 &&
        html`
      <li><${PartyMark} role=${{ write: 'none', read: 'none', [right]: extent }} />
        <span>${t(`picture.${right}.${extent}`)}<b>${holdersText(holders, parties)}</b></span></li>`
      );
    }),
  );
  const directions =
    copies &&
    ['sends', 'receives'].map(
      (direction) => html`
    <li class="plain"><${CopyMark} of=${{ kind: 'database', [direction]: true }} isDirected />
      <span>${t(`picture.copies.${direction}`)}<b>${number(copies.filter((copy) => copy[direction]).length)}</b></span></li>`,
    );
  const outsider = parties.find(({ role }) => role?.write === 'none' && role.read === 'none');
  return html`
    <ul class="legend roles">${rights}${outsider && html`<li><${PartyMark} role=${outsider.role} />${t('picture.no_rights')}</li>`}${directions}</ul>`;
}

const Legend = ({ links }) => html`
  <ul class="legend">
    <li><${PartyMark} />${t('picture.hosted')}</li>
    ${Object.entries(legendTones).map(
      ([state, tone]) => html`
      <li class=${tone}>
        <${CopyMark} of=${{ kind: 'database', state }} />${t(state === 'in_sync' ? 'picture.in_sync' : `copy.state.${state}`)}
      </li>`,
    )}
    <li class="links">
      <i class="chain" />
      ${
        links
          ? clauses([
              t('picture.links.up', { n: links.up, total: links.total }),
              ...(links.unknown ? [t('picture.links.unknown', { n: links.unknown })] : []),
            ])
          : t('picture.links.none')
      }
    </li>
    <li><${CutMark} />${t('links.down')}</li>
  </ul>`;

function Tier({ name, nodes, hostedBy, view }) {
  const hostedCount = nodes.reduce((sum, { party }) => sum + (hostedBy.get(party)?.length ?? 0), 0);
  const namesHosted = view.isDetailed || hostedCount <= maxNamedInTier;
  return html`
    <div class="band ${hostedCount > 0 ? 'hosting' : ''}">
      <h3>${t(`tier.${name}`)}<small>${t('picture.nodes', { n: nodes.length })}</small></h3>
      <ul>
        ${nodes.map((node) => html`<${Node} key=${node.party} of=${node} hosted=${hostedBy.get(node.party) ?? []} namesHosted=${namesHosted} view=${view} />`)}
      </ul>
    </div>`;
}

/** `parties` is the list of /v1/parties, and `links` the result of useLinks. With `isPartial`, the hosted parties are not known. */
export function Picture({ parties: listed, links, isPartial }) {
  const { stale } = useLive();
  const [query, setQuery] = useQuery();
  const loadedCopies = useCopies();
  const contracts = useContracts();
  const contract = contracts.data?.find((offered) => offered.contract === query.contract);
  const { rights, ...rightsJob } = useRights(contract);
  const roles = useMemo(() => rights && new Map(listed.map((party) => [party.party, roleOf(party, rights)])), [rights, listed]);
  const survey = useMemo(() => links.current && surveyLinks(links.current), [links.current]);

  const copies = shownCopies(loadedCopies, contract);
  const copiesOf = Map.groupBy(
    copies.toSorted((a, b) => a.name.localeCompare(b.name)),
    ({ party }) => party,
  );
  const parties = listed.map((party) => ({
    ...party,
    copies: copiesOf.get(party.party) ?? [],
    role: party.state === 'left' ? undefined : roles?.get(party.party),
  }));
  const present = parties.filter(({ state }) => state !== 'left');
  const hostedBy = Map.groupBy(
    present.filter(({ host }) => host),
    ({ host }) => host,
  );
  // A node that has left stays in the picture while it has suspended parties.
  const nodes = parties.filter(({ party, host, state }) => !host && (state !== 'left' || hostedBy.has(party)));
  const nodesOf = Map.groupBy(nodes, ({ tier }) => tier);

  const isSmall = present.length + (loadedCopies.data?.copies.length ?? 0) <= maxDetailedItems;
  const view = {
    isDetailed: isSmall || query.names === 'all', // everything has its name and state beside it
    isDirected: Boolean(contract), // copies show whether they send and receive
    areCopiesCurrent: Boolean(loadedCopies.current),
    nowMs: loadedCopies.data?.now_ms,
    cuts: survey?.cut ?? [],
  };
  const isBusy = loadedCopies.isLoading || !(contracts.data || contracts.error) || Boolean(contract && !rights && !rightsJob.error);

  const controls = html`
    <span class="muted">${t(isPartial ? 'picture.partial' : 'picture.counts', { nodes: nodes.length, hosted: present.filter(({ host }) => host).length })}</span>
    ${
      !isSmall &&
      html`
      <label class="choice">
        <input type="checkbox" name="names" checked=${view.isDetailed} onChange=${(event) => setQuery({ names: event.target.checked ? 'all' : undefined })} />
        ${t('picture.names')}
      </label>`
    }
    <select name="contract" aria-label=${t('picture.contract')} value=${contract?.contract ?? ''} onChange=${(event) => setQuery({ contract: event.target.value || undefined })}>
      <option value="">${t('picture.contract.all')}</option>
      ${contracts.data?.map(({ contract: name }) => html`<option value=${name} translate=${false}>${name}</option>`)}
    </select>`;
  return html`
    <div class="picture" aria-busy=${isBusy}>
      <${Card} title=${t('picture')} actions=${controls}>
        ${[
          [loadedCopies, 'copies'],
          [contracts, 'contracts'],
          [rightsJob, 'rights'],
        ].map(
          ([{ error, retry }, name]) =>
            error && !stale && !isPartial && html`<${Problem} error=${error} retry=${retry}>${t(`picture.failed.${name}`)}<//>`,
        )}
        ${query.contract && contracts.data && !contract && html`<p class="padded muted">${t('picture.contract.none')}</p>`}
        ${contract && html`<${Roles} parties=${present} copies=${loadedCopies.current && copies} />`}
        <div class="tiers ${view.isDetailed ? 'detailed' : 'compact'} ${nodes.length <= maxNodesInOneRow ? 'one-row' : ''} ${roles ? 'with-roles' : ''}">
          ${tiers
            .filter((tier) => nodesOf.has(tier))
            .map(
              (tier) => html`
            <${Tier} key=${tier} name=${tier} nodes=${nodesOf.get(tier)} hostedBy=${hostedBy} view=${view} />`,
            )}
          <${Cuts} of=${view.cuts} />
        </div>
        <${Legend} links=${survey} />
      <//>
    </div>`;
}
