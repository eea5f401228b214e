// The contracts in force, and the page of one of them.
import { get, rowsOf } from '../../api.js';
import { list, t } from '../../format.js';
import { useLoad } from '../../live.js';
import { Badge, Card, Empty, Facts, Line, Loaded, Page, Tabs } from '../../parts/basics.js';
import { loadParties } from '../../parts/party.js';
import { sourceOf, WholeSource } from '../../parts/source.js';
import { isolated, Name, titleOf } from '../../parts/values.js';
import { to } from '../../routes.js';
import { html } from '../../ui.js';
import { hasEnded, loadProposals, proposalLine } from '../proposals.js';
import { Declarations } from './declarations.js';
import { loadVersions, Since, Versions } from './versions.js';

const pauseMs = 5000; // contracts rarely change

const titleOfContract = ({ contract, builtin }) => (builtin ? `${t(`builtin.contract.${contract}`)} (${contract})` : contract);
const State = ({ contract }) =>
  html`<${Badge} tone=${contract.state === 'frozen' ? 'warn' : 'good'}>${t(`contract.${contract.state}`)}<//>`;
const tablesOf = (contract, tables) => tables.filter(({ table }) => contract.tables.includes(table));

const InProgress = ({ proposals }) =>
  proposals.length > 0 && html`<${Card} title=${t('contracts.proposed')}>${proposals.map(proposalLine)}<//>`;

async function loadContracts() {
  const [contracts, tables, proposals] = await Promise.all([get('/v1/contracts'), get('/v1/tables'), loadProposals()]);
  return { contracts, tables, proposals: proposals.filter((proposal) => !hasEnded(proposal)) };
}

export function Contracts() {
  const loaded = useLoad(loadContracts, undefined, pauseMs);
  const lines = ({ contracts, tables }, builtin) =>
    contracts
      .filter((contract) => contract.builtin === builtin)
      .map(
        (contract) => html`
    <${Line} href=${to(['contract', contract.contract])}
      note=${list(
        tablesOf(contract, tables).map((table) => isolated(titleOf(table, table.table.split('.')[1]))),
        'narrow',
      )}
      end=${!builtin && html`<small>${t('version', contract)}</small><${State} contract=${contract} />`}>
      <b><${Name}>${titleOfContract(contract)}<//></b>
    <//>`,
      );
  return html`
    <${Page} title=${t('contracts')} about=${t('contracts.about')}>
      <${Loaded} from=${loaded}>${(data) => html`
        <${Card}>${data.contracts.every(({ builtin }) => builtin) ? html`<${Empty}>${t('contracts.none')}<//>` : lines(data, false)}<//>
        <${InProgress} proposals=${data.proposals} />
        <${Card} title=${t('contracts.builtin')}>${lines(data, true)}<//>`}
      <//>
    <//>`;
}

/** Without `contract`, the name is only proposed, or unknown. */
async function loadContract(name) {
  const [contracts, tables, parties] = await Promise.all([get('/v1/contracts'), get('/v1/tables'), loadParties()]);
  const contract = contracts.find((each) => each.contract === name);
  // Read afterwards, so that they include the proposal of this version.
  const proposals = await loadProposals({ contract: name });
  if (!contract) return { proposals };
  return { contract, parties, proposals, tables: tablesOf(contract, tables), versions: await loadVersions(contract, proposals) };
}

function Summary({ contract, versions }) {
  if (contract.builtin) return html`<p class="notice plain">${t('contract.builtin.about')}</p>`;
  // A version can come into force between our requests.
  const present = versions[0].digest === contract.digest && versions[0];
  return html`
    <${Card}>
      <${Facts} of=${[
        [t('state'), html`<${State} contract=${contract} /> ${contract.state === 'frozen' && t('contract.frozen.about')}`],
        [t('contract.version'), t('version', contract)],
        present && [t('contract.since'), html`<${Since} key=${present.height} height=${present.height} />`],
        contract.signed && [t('contract.signed'), t('contract.signed.about')],
      ]} />
    <//>`;
}

function Source({ name, digest }) {
  const loaded = useLoad(
    async () => {
      const present = await get(`/v1/contracts/${encodeURIComponent(name)}`);
      if (!digest || digest === present.digest) return present;
      const [earlier] = await rowsOf('mesh.versions', { contract: name, digest });
      return earlier ? { ...earlier, source: await sourceOf(name, digest) } : {};
    },
    undefined,
    pauseMs,
  );
  return html`
    <${Loaded} from=${loaded}>${(shown) =>
      !shown.source
        ? html`<${Card}><${Empty}>${t('find.none')}<//><//>`
        : html`
      <${Card} title=${t('contract.source', shown)}>
        <${Facts} of=${[[t('proposal.digest'), html`<code>${shown.digest}</code>`]]} />
        <${WholeSource} source=${shown.source} />
      <//>`}
    <//>`;
}

export function Contract({ parts: [name = '', wantedTab], query }) {
  const loaded = useLoad(() => loadContract(name), undefined, pauseMs);
  function content({ contract, ...data }) {
    if (!contract) {
      return html`
        <${Card}><${Empty}>${t('contract.not_in_force')}<//><//>
        ${data.proposals.length > 0 && html`<${Card} title=${t('proposals')}>${data.proposals.map(proposalLine)}<//>`}`;
    }
    const tabs = {
      rights: html`<${Declarations} key=${contract.digest} contract=${contract} ...${data} />`,
      ...(!contract.builtin && { versions: html`<${Versions} contract=${contract} from=${query.from} ...${data} />` }),
      source: html`<${Source} name=${name} digest=${query.digest} />`,
    };
    const tab = Object.hasOwn(tabs, wantedTab) ? wantedTab : 'rights';
    return html`
      <${Summary} contract=${contract} versions=${data.versions} />
      <${InProgress} proposals=${data.proposals.filter((proposal) => !hasEnded(proposal))} />
      <${Tabs} of=${Object.keys(tabs).map((each) => [to(['contract', name, each]), t(`contract.tab.${each}`), each === tab])} />
      ${tabs[tab]}`;
  }
  return html`
    <${Page} title=${titleOfContract(loaded.data?.contract ?? { contract: name })} back=${['#/contracts', t('contracts')]}>
      <${Loaded} from=${loaded}>${content}<//>
    <//>`;
}
