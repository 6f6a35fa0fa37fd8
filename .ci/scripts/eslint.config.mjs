// Only rules that find mistakes, as in .golangci.yml.
import { createRequire } from 'node:module';

const requireTool = createRequire(new URL('../tools/scripts/', import.meta.url));
const globals = requireTool('globals');
const page = ['adapters/webpage/static/**', 'cmd/writ/internal/demo/standin/**'];

export default [
  requireTool('@eslint/js').configs.recommended,
  { files: page, languageOptions: { globals: globals.browser } },
  { ignores: page, languageOptions: { globals: globals.nodeBuiltin } },
];
