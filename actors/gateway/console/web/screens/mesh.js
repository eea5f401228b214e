// All nodes as this node sees them, and the parties that they host. One party, and advice on its node.
import { get } from '../api.js';
import { duration, list, number, t, time } from '../format.js';
import { live, now, useLive, useLoad } from '../live.js';
import { MustSign, SetDisplayName } from '../parts/admin.js';
import { Badge, BlockLink, Card, Detail, Empty, Facts, Line, Loaded, Page, Unknown, withCode } from '../parts/basics.js';
import { CopyLine, isInSync, NoCurrentCopies, useCopies, useTableTitles } from '../parts/copies.js';
import { erasureFindings, findingsOf, keyFindings, sickFirst, toneOf, Verdict } from '../parts/health.js';
import { Links, Load, useLinks } from '../parts/network.js';
import { DisplayName, presentIn } from '../parts/party.js';
import { Usage } from '../parts/usage.js';
import { to } from '../routes.js';
import { html } from '../ui.js';
import { HostedParties, OpenLists, PartyFacts } from './parties.js';
import { Picture } from './picture/picture.js';

const mostLargeTiles = 8;
const partiesPauseMs = 5000;

const useParties = () => useLoad(() => get('/v1/parties'), undefined, partiesPauseMs);

const State = ({ of }) =>
  live.stale
    ? html`<${Unknown} />`
    : html`<${Badge} tone=${toneOf(of)}>${t(of.state === 'ok' && !of.voter ? 'state.observer' : `state.${of.state}`)}<//>`;
const lagOf = ({ lag }) => (lag === undefined || live.stale ? html`<${Unknown} />` : lag ? t('lag.blocks', { n: lag }) : t('lag.none'));

function linkOf(node, mesh) {
  if (live.stale) return html`<${Unknown} />`;
  if (node.node === mesh.node) return t('link.self');
  if (!node.since_ms) return t('link.never');
  return t(node.up ? 'link.up' : 'link.down', { time: duration(now() - node.since_ms) });
}

const factsOf = (node, mesh) => [
  [t('link'), linkOf(node, mesh)],
  [t(node.up && !live.stale ? 'height' : 'height.last'), node.height === undefined ? html`<${Unknown} />` : number(node.height)],
  [t('lag'), lagOf(node)],
  [t('differs'), node.differs_at ? t('differs.at', node) : node.up && !live.stale ? t('differs.none') : html`<${Unknown} />`],
  [t('release'), node.release ?? html`<${Unknown} />`],
];

const Upgrade = ({ of: { mesh_version, upgrade } }) => html`
  <${Card} title=${t('upgrade', { ...upgrade, mesh_version })}>
    <div class="change">
      ${upgrade.decided && html`<p>${t('upgrade.decided')}</p>`}
      ${
        upgrade.waits_for.length > 0
          ? html`<p>${t('upgrade.waits', { ...upgrade, nodes: list(upgrade.waits_for) })}</p>`
          : !upgrade.decided && html`<p>${withCode(t('upgrade.ready', upgrade))}</p>`
      }
    </div>
  <//>`;

const MeshFindings = ({ title, of }) =>
  of.length > 0 &&
  html`
  <${Card} title=${title}>${of.map((x) => html`<div class="change"><b>${x.what}</b><p>${x.advice}</p></div>`)}<//>`;

/** A node that bootstraps cannot list the parties, but it knows the nodes. */
function NodesOnly({ links }) {
  const nodes = useLoad(
    async () =>
      (await get('/v1/nodes')).nodes
        .filter(({ state }) => state)
        .map(({ node, tier, display_name }) => ({ party: node, tier, display_name, state: 'active' })),
    undefined,
    partiesPauseMs,
  );
  return html`<${Loaded} from=${nodes}>${(parties) => html`<${Picture} parties=${parties} links=${links} isPartial />`}<//>`;
}

export function Mesh() {
  const { mesh, session, why } = useLive();
  const parties = useParties();
  const links = useLinks();
  const dense = mesh?.nodes.length > mostLargeTiles;
  return html`
    <${Page} title=${t('mesh')} actions=${html`<span class="muted">${t('mesh.about', session)}</span><a class="button" href="#/proposals">${t('proposals')}</a>`}>
      <${Verdict} withAdvice=${!dense} />
      ${mesh && (parties.data ? html`<${Picture} parties=${parties.data.parties} links=${links} />` : parties.error && html`<${NodesOnly} links=${links} />`)}
      ${
        mesh &&
        !dense &&
        html`
        <div class="tiles">
          ${sickFirst(mesh.nodes).map(
            (node) => html`
            <a key=${node.node} class="card tile ${toneOf(node)}" href=${to(['partner', node.node])}>
              <div class="name"><b title=${node.node}>${node.node}</b><${State} of=${node} /></div>
              <${DisplayName} text=${node.display_name} />
              <${Facts} of=${factsOf(node, mesh)} />
            </a>`,
          )}
        </div>`
      }
      ${mesh?.upgrade && html`<${Upgrade} of=${mesh} />`}
      <${MeshFindings} title=${t('keys')} of=${keyFindings(why)} />
      <${MeshFindings} title=${t('open_erasures')} of=${erasureFindings(why)} />
      <${Loaded} from=${parties}>${(all) => html`<${OpenLists} ...${all} />`}<//>
      <${Links} from=${links} />
      <${Load} />
      <${Usage} />
      ${
        mesh?.height > 0 &&
        html`
        <p class="muted">${t('block.last')} <${BlockLink} height=${mesh.height} />${mesh.last_block_ms > 0 && ` · ${time(mesh.last_block_ms)}`}</p>`
      }
    <//>`;
}

/** Of the party `name`: its `node` if it has one, its copies, and those of the parties that it hosts. */
function Findings({ name, node }) {
  const findings = node ? findingsOf(node, live.why) : [];
  const copies = useCopies();
  const titleOfTable = useTableTitles();
  const troubled = copies.current?.copies.filter((copy) => !isInSync(copy) && [copy.party, copy.node].includes(name));
  const isWell = findings.length === 0 && troubled?.length === 0;
  return (
    (node || !isWell) &&
    html`
    <${Card} title=${t('partner.findings')}>
      ${isWell && html`<${Empty} icon="good">${t('partner.well')}<//>`}
      ${findings.map((x) => html`<div class="change"><b>${x.what}</b><p>${x.advice}</p><${Detail} text=${x.reason} /></div>`)}
      ${troubled?.map((copy) => html`<${CopyLine} copy=${copy} nowMs=${copies.current.now_ms} titleOfTable=${titleOfTable} />`)}
      ${!troubled && html`<div class="padded"><${NoCurrentCopies} from=${copies} /></div>`}
    <//>`
  );
}

// The state of a node does not wait for the parties, because a node that bootstraps cannot list them.
export function Partner({ parts: [name] }) {
  const { mesh, session } = useLive();
  const parties = useParties();
  if (!mesh) return html`<${Verdict} />`;
  const node = mesh.nodes.find((each) => each.node === name);
  const party = parties.data?.parties.find((each) => each.party === name);
  const displayName = (node ?? party)?.display_name;
  const isOwn = session.admin && session.home === name;
  return html`
    <${Page} title=${name} back=${['#/mesh', t('mesh')]} about=${displayName && html`<${DisplayName} text=${displayName} />`}
      actions=${isOwn && (node || party) && html`<${SetDisplayName} present=${displayName} />`}>
      ${isOwn && html`<${MustSign} />`}
      ${(node || party) && html`<${Findings} name=${name} node=${node} />`}
      ${
        (node || party) &&
        html`
        <div class="halves">
          ${
            node &&
            html`
            <${Card} title=${t('mesh.about', mesh)}>
              <${Facts} of=${[[t('state'), html`<${State} of=${node} />`], ...factsOf(node, mesh)]} />
            <//>`
          }
          ${party && (party.host || !node) && html`<${PartyFacts} of=${party} />`}
          <${Card} title=${t('partner.business')}>
            ${party?.state !== 'left' && html`<${Line} href=${to(['deliveries'], { party: name })}>${t('late')}<//>`}
            <${Line} href=${to(['statements'], { party: name })}>${t('statements')}<//>
            <${Line} href=${to(['table', 'mesh.accounts'], { 'party.eq': name })}>${t('accounts')}<//>
          <//>
        </div>`
      }
      <${Loaded} from=${parties}>${(all) =>
        party
          ? html`<${HostedParties} parties=${presentIn(all).filter((x) => x.host === name)} />`
          : !node && html`<${Empty}>${t('partner.unknown')}<//>`}<//>
    <//>`;
}
