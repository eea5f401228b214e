// What surrounds every screen: menu, search box, account, and the state of the connection.
import { staleMs } from '../api.js';
import { duration, t, time } from '../format.js';
import { isAuditor, live, useEvent, useLive } from '../live.js';
import { to } from '../routes.js';
import { html, useLayoutEffect, useRef } from '../ui.js';
import { Actions } from './action.js';
import { Badge } from './basics.js';
import { Icon } from './icons.js';
import { AccountName } from './party.js';
import { Preferences } from './preferences.js';

const sections = ['overview', 'copies', 'mesh', 'business', 'find', 'compare', 'deliveries', 'statements', 'discrepancies', 'contracts'];

function Search({ text = '' }) {
  const input = useRef();
  useLayoutEffect(() => {
    input.current.value = text;
  }, [text]);
  useEvent('keydown', (event) => {
    if (event.key !== '/' || event.target.closest('input, textarea, select')) return;
    event.preventDefault();
    input.current.focus();
  });
  const submit = (event) => {
    event.preventDefault();
    location.hash = to(['find'], { q: input.current.value.trim() || undefined });
  };
  return html`
    <form role="search" onSubmit=${submit}>
      <${Icon} name="find" />
      <input ref=${input} type="search" maxlength="200" aria-label=${t('search')} placeholder=${t('search')} />
    </form>`;
}

function Connection() {
  const { mesh, stale } = useLive();
  if (!stale && staleMs)
    return html`<p class="notice warn" role="status"><${Icon} name="warn" />${t('stale.node', { time: duration(staleMs) })}</p>`;
  if (!stale) return mesh && html`<span class="live">${t('live', mesh)}</span>`;
  const text = mesh ? t('stale', { time: time(mesh.now_ms, { timeStyle: 'medium' }) }) : t('verdict.stale');
  return html`<span class="stale" role="alert"><${Badge} tone="warn">${text}<//></span>`;
}

export function Frame({ section, search, logOut, children }) {
  const main = useRef();
  useLayoutEffect(() => {
    main.current.focus();
    scrollTo(0, 0);
  }, [location.hash]);
  return html`
    <div class="frame">
      <nav>
        <div class="brand"><img src="/console/icon.svg" alt="" /><span>Tallymesh<small>${t('at_node', live.session)}</small></span></div>
        <div class="menu">
          ${[...sections, ...(live.session.admin ? ['audit', 'admin'] : isAuditor() ? ['audit'] : [])].map(
            (each) => html`
            <a href=${to([each])} aria-current=${each === section ? 'page' : null}><${Icon} name=${each} />${t(each === 'compare' ? 'compare.title' : each)}</a>`,
          )}
        </div>
        <div class="account">
          <b><${AccountName} name=${live.session.account} /></b>
          <${Preferences} />
          <button class="quiet" onClick=${logOut}>${t('logout')}</button>
        </div>
      </nav>
      <header class="top"><${Search} text=${search} /><${Connection} /></header>
      <main ref=${main} tabindex="-1">${children}</main>
      <${Actions} />
    </div>`;
}
