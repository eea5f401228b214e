import js from '@eslint/js';
import globals from 'globals';

export default [
  { ignores: ['**/vendor/'] },
  js.configs.recommended,
  {
    languageOptions: { ecmaVersion: 2024, globals: globals.browser },
    rules: { 'eqeqeq': ['error', 'smart'], 'no-unused-vars': ['error', { ignoreRestSiblings: true }], 'prefer-const': 'error' },
  },
];
