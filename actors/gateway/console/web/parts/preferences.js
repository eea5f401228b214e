// Language and theme. Both follow the browser until the user chooses.
import { locale, setLanguage, t } from '../format.js';
import { announce } from '../live.js';
import { html } from '../ui.js';

const prefersDark = matchMedia('(prefers-color-scheme: dark)');
const page = document.documentElement;

function apply() {
  setLanguage(localStorage.getItem('language') ?? navigator.language.slice(0, 2));
  page.dataset.theme = localStorage.getItem('theme') ?? (prefersDark.matches ? 'dark' : 'light');
  announce('preferences');
}

function choose(name, value) {
  localStorage.setItem(name, value);
  apply();
}

export function Preferences() {
  const [language, name] = locale === 'zh-CN' ? ['en', 'English'] : ['zh', '中文'];
  const theme = page.dataset.theme === 'dark' ? 'light' : 'dark';
  return html`
    <button class="quiet" id="language" lang=${language} onClick=${() => choose('language', language)}>${name}</button>
    <button class="quiet" id="theme" onClick=${() => choose('theme', theme)}>${t(`theme.${theme}`)}</button>`;
}

prefersDark.addEventListener('change', apply);
apply();
