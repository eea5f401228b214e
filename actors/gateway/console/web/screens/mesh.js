// All nodes as this node sees them, and one of them with advice.
import { duration, list, number, t, time } from '../format.js';
import { live, now, useLive } from '../live.js';
import { SetDisplayName } from '../parts/admin.js';
import { Badge, BlockLink, Card, Detail, Empty, Facts, Line, Page, Unknown, withCode } from '../parts/basics.js';
import { findingsOf, keyFindings, sickFirst, toneOf, Verdict } from '../parts/health.js';
import { Links, Load } from '../parts/network.js';
import { DisplayName } from '../parts/party.js';
import { Usage } from '../parts/usage.js';
import { to } from '../routes.js';
import { html } from '../ui.js';

const mostLargeTiles = 8;

const State = ({ of }) => (live.stale ? html`<${Unknown} />` : html`<${Badge} tone=${toneOf(of)}>${t(of.state === 'ok' && !of.voter ? 'state.observer' : `state.${of.state}`)}<//>`);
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
      ${upgrade.waits_for.length > 0
        ? html`<p>${t('upgrade.waits', { ...upgrade, nodes: list(upgrade.waits_for) })}</p>`
        : !upgrade.decided && html`<p>${withCode(t('upgrade.ready', upgrade))}</p>`}
    </div>
  <//>`;

function briefly(node, mesh) {
  if (node.differs_at) return t('differs.at', node);
  if (!node.up || live.stale) return linkOf(node, mesh);
  return [t(node.node === mesh.node ? 'link.self' : 'link.connected'), ' · ', lagOf(node)];
}

export function Mesh() {
  const { mesh, session, why } = useLive();
  const keys = keyFindings(why);
  const dense = mesh?.nodes.length > mostLargeTiles;
  return html`
    <${Page} title=${t('mesh')} actions=${html`<span class="muted">${t('mesh.about', session)}</span><a class="button" href="#/proposals">${t('proposals')}</a>`}>
      <${Verdict} withAdvice=${!dense} />
      ${mesh && html`
        <div class="tiles ${dense ? 'dense' : ''}">
          ${sickFirst(mesh.nodes).map((node) => html`
            <a key=${node.node} class="card tile ${toneOf(node)}" href=${to(['partner', node.node])}>
              <div class="name"><b title=${node.node}>${node.node}</b><${State} of=${node} /></div>
              <${DisplayName} text=${node.display_name} />
              ${dense ? html`<small>${briefly(node, mesh)}</small>` : html`<${Facts} of=${factsOf(node, mesh)} />`}
            </a>`)}
        </div>`}
      ${mesh?.upgrade && html`<${Upgrade} of=${mesh} />`}
      ${keys.length > 0 && html`
        <${Card} title=${t('keys')}>${keys.map((x) => html`<div class="change"><b>${x.what}</b><p>${x.advice}</p></div>`)}<//>`}
      <${Links} />
      <${Load} />
      <${Usage} />
      ${mesh?.height > 0 && html`
        <p class="muted">${t('block.last')} <${BlockLink} height=${mesh.height} />${mesh.last_block_ms > 0 && ` · ${time(mesh.last_block_ms)}`}</p>`}
    <//>`;
}

export function Partner({ parts: [name] }) {
  const { mesh, session, why, stale } = useLive();
  if (!mesh) return html`<${Verdict} />`;
  const node = mesh.nodes.find((each) => each.node === name);
  const findings = node && findingsOf(node, why);
  return html`
    <${Page} title=${name} back=${['#/mesh', t('mesh')]} about=${node?.display_name && html`<${DisplayName} text=${node.display_name} />`}
      actions=${session.admin && session.home === name && html`<${SetDisplayName} present=${node?.display_name} />`}>
      ${!node ? html`<${Empty}>${t('partner.unknown')}<//>` : html`
        <${Card} title=${t('partner.findings')}>
          ${findings.length === 0 && html`<${Empty} icon=${stale ? 'plain' : 'good'}>${t(stale ? 'verdict.stale.hint' : 'partner.well')}<//>`}
          ${findings.map((x) => html`<div class="change"><b>${x.what}</b><p>${x.advice}</p><${Detail} text=${x.reason} /></div>`)}
        <//>
        <div class="halves">
          <${Card} title=${t('mesh.about', mesh)}>
            <${Facts} of=${[[t('state'), html`<${State} of=${node} />`], ...factsOf(node, mesh)]} />
          <//>
          <${Card} title=${t('partner.business')}>
            <${Line} href=${to(['deliveries'], { node: name })}>${t('late')}<//>
            <${Line} href=${to(['statements'], { node: name })}>${t('statements')}<//>
            <${Line} href=${to(['table', 'mesh.accounts'], { 'node.eq': name })}>${t('accounts')}<//>
          <//>
        </div>`}
    <//>`;
}
