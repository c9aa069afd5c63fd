// SPDX-License-Identifier: Apache-2.0
// ESLint's rules for the console and for tests/web. tests/house/lint runs it in the root of the repository.
import { createRequire } from "node:module";

const load = createRequire(`${import.meta.dirname}/../../../build/node/package.json`);
const { defineConfig } = load("eslint/config");
const javascript = load("@eslint/js");
const typescript = load("typescript-eslint");

const markup = "/^(innerHTML|outerHTML|insertAdjacentHTML|dangerouslySetInnerHTML|srcdoc)$/";

export default defineConfig(
    javascript.configs.recommended,
    { rules: { eqeqeq: ["error", "always", { null: "ignore" }], "no-eval": "error" } },
    { files: ["tests/web/**/*.ts"], extends: [typescript.configs.recommended] },
    {
        files: ["hypervisor/web/console/src/**/*.{ts,tsx}"],
        extends: [typescript.configs.strictTypeChecked],
        languageOptions: {
            parserOptions: { project: "tsconfig.json", tsconfigRootDir: import.meta.dirname },
        },
        rules: {
            "@typescript-eslint/no-confusing-void-expression": ["error", { ignoreArrowShorthand: true }],
            "@typescript-eslint/restrict-template-expressions": ["error", { allowNumber: true }],
            "no-restricted-syntax": [
                "error",
                {
                    selector: `:matches(Identifier, JSXIdentifier)[name=${markup}]`,
                    message: "Names and notes must stay text: build elements, not markup.",
                },
            ],
        },
    },
);
