// Texts, numbers, money and times in the chosen language.
import { live, mayOperateNode } from './live.js';
import admin from './texts/admin.js';
import builtin from './texts/builtin.js';
import business from './texts/business.js';
import contracts from './texts/contracts.js';
import copies from './texts/copies.js';
import picture from './texts/picture.js';
import screens from './texts/screens.js';
import tables from './texts/tables.js';

const texts = new Map(Object.entries({ ...admin, ...builtin, ...business, ...contracts, ...copies, ...picture, ...screens, ...tables }));
const forOperators = /^(upgrade|membership|phase|proposals|parties)\./;
const formats = new Map();
export let locale;

/** "zh" or "en". English keeps the browser's regional forms. */
export function setLanguage(language) {
  locale = language === 'zh' ? 'zh-CN' : (navigator.languages.find((x) => /^en(-[A-Z]{2})?$/.test(x)) ?? 'en');
  document.documentElement.lang = locale;
  formats.clear();
}

function format(kind, options) {
  const name = kind + JSON.stringify(options);
  if (!formats.has(name)) formats.set(name, new Intl[kind](locale, options));
  return formats.get(name);
}

export const hasText = (key) => texts.has(key);

/**
 * In a text, {name} is a parameter, and {n|row|rows} a word that depends on the number n.
 * Only administrators are told to run commands. If there is a text KEY.user, other accounts get that.
 * So do the administrators of a party without a node, if the commands are those of a node's operator.
 */
export function t(key, parameters = {}) {
  if (!hasText(key)) console.error(`no text for ${key}`);
  const runsCommands = live.session?.admin && (mayOperateNode() || !forOperators.test(key));
  const text = ((!runsCommands && texts.get(`${key}.user`)) || texts.get(key))?.[locale === 'zh-CN' ? 1 : 0] ?? key;
  return text.replace(/\{(\w+)(?:\|(.*?)\|(.*?))?\}/g, (_, name, one, many) => {
    const value = parameters[name];
    if (value === undefined) console.error(`no ${name} for the text ${key}`);
    if (one !== undefined) return Number(value) === 1 ? one : many;
    return typeof value === 'number' ? number(value) : value;
  });
}

/** The gateway sends {encrypted: cause} in place of a value that the account cannot decrypt. */
export const isUnreadable = (value) => typeof value?.encrypted === 'string';
/** The account can ask for such a value. Its `hint` shows a part of it. */
export const isMasked = (value) => value?.encrypted === 'masked' && typeof value.hint === 'string';
export const unreadableText = ({ encrypted, hint }) =>
  isMasked({ encrypted, hint }) ? hint : t(hasText(`value.encrypted.${encrypted}`) ? `value.encrypted.${encrypted}` : 'value.encrypted');

export const number = (x) => format('NumberFormat').format(x);
/** Intl formats a decimal string exactly. */
export const decimal = (text) => format('NumberFormat', { minimumFractionDigits: text.split('.')[1]?.length ?? 0 }).format(text);
export function size(bytes) {
  const power = Math.min(Math.floor(Math.log2(bytes || 1) / 10), 5);
  return `${number(Math.round((10 * bytes) / 1024 ** power) / 10)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'][power]}`;
}
export const list = (names, style) => (locale === 'zh-CN' ? names.join('、') : format('ListFormat', { style }).format(names));
/** Has room for all nodes of a large mesh, but not for hundreds of parties. */
export const shortList = (names, most = 50) =>
  names.length > most ? t('list.more', { names: list(names.slice(0, most), 'narrow'), n: names.length - most }) : list(names);
/** For parts that have commas of their own. */
export const clauses = (parts) => parts.join(locale === 'zh-CN' ? '；' : '; ');

/** Milliseconds since 1970. Other nodes can store numbers that are no valid time. */
export function time(ms, options = { dateStyle: 'medium', timeStyle: 'medium' }) {
  const date = new Date(Number(ms));
  return isNaN(date) ? String(ms) : format('DateTimeFormat', { hourCycle: 'h23', ...options }).format(date);
}

/** For paper, whose reader can be anywhere. */
export const zoned = (ms) => time(ms, { dateStyle: 'long', timeStyle: 'long' });

export function duration(ms) {
  const sizes = { day: 86400000, hour: 3600000, minute: 60000, second: 1000 };
  const unit = Object.keys(sizes).find((each) => ms >= sizes[each]) ?? 'second';
  return t(`unit.${unit}`, { n: Math.max(Math.floor(ms / sizes[unit]), 0) });
}

/** An amount such as "-12.50" in ten-thousandths, as a BigInt. */
export function units(amount) {
  const [whole, fraction = ''] = amount.split('.');
  return BigInt(whole + fraction.padEnd(4, '0'));
}

export const magnitude = (x) => (x < 0n ? -x : x);

/** `amount` comes from `units`. Intl formats a decimal string exactly. */
export function money(amount, currency) {
  const isStandard = /^[A-Z]{3}$/.test(currency);
  const options = { maximumFractionDigits: 4, ...(isStandard && { style: 'currency', currency }) };
  return format('NumberFormat', options).format(`${amount}E-4`) + (isStandard ? '' : ` ${currency}`);
}
