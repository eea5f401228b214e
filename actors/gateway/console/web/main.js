// Starts the console: logs in, and shows the screen that the address names.
import { send } from './api.js';
import { t } from './format.js';
import { follow, isHosted, live, useEvent } from './live.js';
import { Empty, Page, Problem } from './parts/basics.js';
import { Frame } from './parts/frame.js';
import { currentRoute } from './routes.js';
import { Account, Accounts } from './screens/accounts.js';
import { Audit } from './screens/audit/screen.js';
import { Business } from './screens/business/screen.js';
import { Block, Operation } from './screens/chain.js';
import { Compare } from './screens/compare/screen.js';
import { Contract, Contracts } from './screens/contracts/screen.js';
import { Copies } from './screens/copies.js';
import { Copy } from './screens/copy.js';
import { Deliveries } from './screens/deliveries.js';
import { Discrepancies, Discrepancy } from './screens/discrepancies.js';
import { Find } from './screens/find.js';
import { Forget } from './screens/forget.js';
import { Invitation, Login, Switch } from './screens/login.js';
import { Mesh, Partner } from './screens/mesh.js';
import { MembershipProposal } from './screens/membership.js';
import { Overview } from './screens/overview.js';
import { ProofPage } from './screens/proof.js';
import { Proposal, Proposals } from './screens/proposals.js';
import { Record } from './screens/record.js';
import { Statement } from './screens/statement.js';
import { Statements } from './screens/statements.js';
import { Sums } from './screens/sums.js';
import { Syncs } from './screens/syncs.js';
import { TableChanges, TableRows } from './screens/table.js';
import { currentSession, isBackFromProvider, reportActivity, startWithProvider, startWithToken } from './session.js';
import { html, render, useErrorBoundary, useLayoutEffect, useState } from './ui.js';

// A hosted party has no vote.
const Manage = () => html`<${isHosted() ? Accounts : Proposals} />`;

// Each screen, and the entry of the menu that it belongs to.
const screens = new Map(
  Object.entries({
    overview: [Overview, 'overview'],
    compare: [Compare, 'compare'],
    copies: [Copies, 'copies'],
    copy: [Copy, 'copies'],
    mesh: [Mesh, 'mesh'],
    partner: [Partner, 'mesh'],
    admin: [Manage, 'admin'],
    proposals: [Proposals, 'admin'],
    proposal: [Proposal, 'admin'],
    membership: [MembershipProposal, 'admin'],
    accounts: [Accounts, 'admin'],
    account: [Account, 'admin'],
    syncs: [Syncs, 'admin'],
    audit: [Audit, 'audit'],
    find: [Find, 'find'],
    table: [TableRows, 'find'],
    changes: [TableChanges, 'find'],
    sums: [Sums, 'find'],
    record: [Record, 'find'],
    forget: [Forget, 'find'],
    proof: [ProofPage, 'find'],
    operation: [Operation, 'find'],
    block: [Block, 'find'],
    business: [Business, 'business'],
    contracts: [Contracts, 'contracts'],
    contract: [Contract, 'contracts'],
    deliveries: [Deliveries, 'deliveries'],
    statements: [Statements, 'statements'],
    statement: [Statement, 'statements'],
    discrepancies: [Discrepancies, 'discrepancies'],
    discrepancy: [Discrepancy, 'discrepancies'],
  }),
);

// All tabs share the cookie, so none may keep showing the former account.
const otherTabs = new BroadcastChannel('session');
otherTabs.onmessage = () => location.reload();

const NoScreen = () => html`
  <${Page} title=${t('nowhere')}><${Empty}><a href="#/">${t('nowhere.hint')}</a><//><//>`;

function Guarded({ children }) {
  const [error, retry] = useErrorBoundary(console.error);
  return error ? html`<${Problem} error=${error} retry=${retry} />` : children;
}

function Console({ logOut }) {
  useLayoutEffect(follow, []);
  useLayoutEffect(reportActivity, []);
  const route = currentRoute();
  const [Screen, section] = screens.get(route.name) ?? [NoScreen];
  return html`
    <${Frame} section=${section} search=${route.query.q} logOut=${logOut}>
      <${Guarded} key=${location.hash}><${Screen} parts=${route.parts} query=${route.query} /><//>
    <//>`;
}

function App() {
  // `notice` is the key of a text for the log-in screen. `former` is a session that `link` or `invitation` would replace.
  const [{ starting, session, notice, failure, former, link, invitation }, setState] = useState({ starting: true });
  const [, update] = useState();
  if (session) live.session = session;

  async function logIn(secret, refusal) {
    try {
      if (secret) {
        await startWithToken(secret);
        otherTabs.postMessage('changed');
      }
      setState({ session: await currentSession() });
    } catch ({ status, code }) {
      const notices = { 401: refusal, 403: 'login.barred', 429: 'login.too_often', 503: `code.${code}` };
      setState({ former, notice: notices[status] ?? 'code.offline' });
    }
  }

  function enter() {
    otherTabs.postMessage('changed');
    return logIn();
  }

  async function showFailure(thrown) {
    setState({ session: await currentSession().catch(() => null), failure: thrown });
  }

  async function logOut() {
    setState({ starting: true });
    const ended = await send('/v1/session', { method: 'DELETE' }).catch(({ status }) => status === 401);
    setState(ended ? {} : { notice: 'login.not_ended' });
  }

  async function navigate() {
    if (isBackFromProvider()) return startWithProvider().then(enter, showFailure);
    const { name, parts } = currentRoute();
    if (name !== 'login' && name !== 'invitation') return starting ? logIn() : update({});
    history.replaceState(null, '', '#/');
    setState({ starting: true });
    // Anyone can send a link, so it must not change the account unnoticed.
    const current = await currentSession().catch(() => null);
    if (name === 'invitation') setState({ former: current, invitation: parts[0] });
    else if (current) setState({ former: current, link: parts[0] });
    else logIn(parts[0], 'login.used');
  }

  useLayoutEffect(() => void navigate(), []);
  useEvent('hashchange', navigate);
  useEvent('preferences', update);
  useEvent('sessionend', () => session && setState({ notice: 'login.ended' }));
  if (starting) return null;
  if (session) return html`<${Console} logOut=${logOut} />`;
  if (invitation) return html`<${Invitation} key=${invitation} secret=${invitation} former=${former} enter=${enter} />`;
  if (former)
    return html`<${Switch} notice=${notice} former=${former} stay=${() => logIn()} change=${link && (() => logIn(link, 'login.used'))} />`;
  return html`<${Login} notice=${notice} failure=${failure} enter=${enter} logInWithToken=${(token) => logIn(token, 'login.wrong')} />`;
}

render(html`<${App} />`, document.getElementById('app'));
