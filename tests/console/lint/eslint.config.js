import js from '@eslint/js';
import stylistic from '@stylistic/eslint-plugin';
import globals from 'globals';

export default [
  { ignores: ['**/vendor/'] },
  js.configs.recommended,
  stylistic.configs.customize({ semi: true, arrowParens: true, braceStyle: '1tbs', quoteProps: 'consistent-as-needed', jsx: false }),
  {
    languageOptions: { ecmaVersion: 2024, globals: globals.browser },
    rules: {
      'eqeqeq': ['error', 'smart'],
      'no-unused-vars': ['error', { ignoreRestSiblings: true }],
      'prefer-const': 'error',
      // Markup in templates is indented as markup.
      '@stylistic/indent': ['error', 2, { SwitchCase: 0, flatTernaryExpressions: true, ignoredNodes: ['TemplateLiteral *'] }],
      '@stylistic/indent-binary-ops': 'off',
      '@stylistic/quotes': ['error', 'single', { avoidEscape: true, allowTemplateLiterals: 'always' }],
      '@stylistic/multiline-ternary': 'off',
      '@stylistic/list-style': 'off', // long lists fill their lines, as in C++
    },
  },
];
