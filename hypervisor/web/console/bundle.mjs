// SPDX-License-Identifier: Apache-2.0
// Bundles the console into one flat folder: node bundle.mjs NODE_ROOT OUTPUT
// NODE_ROOT holds node_modules. OUTPUT is replaced only if everything has succeeded.
import fs from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";
import process from "node:process";

const [nodeRoot, output] = process.argv.slice(2).map((name) => path.resolve(name));
const source = path.join(import.meta.dirname, "src");
const modules = path.join(nodeRoot, "node_modules");
const esbuild = createRequire(path.join(nodeRoot, "package.json"))("esbuild");

// The libraries that have at least one file in the bundle.
function bundledLibraries(metafile) {
    const names = Object.keys(metafile.inputs).map((file) => /node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(file)?.[1]);
    return [...new Set(names.filter(Boolean))].sort();
}

// Subfolders too: noVNC has parts under licences of their own.
function licenceFiles(folder) {
    return fs
        .readdirSync(folder, { recursive: true, withFileTypes: true })
        .filter((entry) => !entry.isDirectory() && /^(LICEN[CS]E|AUTHORS)/i.test(entry.name))
        .map((entry) => path.join(entry.parentPath, entry.name));
}

// Files whose terms are only in their opening comment, which the minifier drops.
const noticeFiles = { "@novnc/novnc": ["core/crypto/des.js"] };

function licenceText(library) {
    const folder = path.join(modules, library);
    const { version, license, repository } = JSON.parse(fs.readFileSync(path.join(folder, "package.json"), "utf8"));
    const files = licenceFiles(folder).sort();
    if (files.length === 0) throw new Error(`${library} has no licence file`);
    const texts = files.map((file) => `--- ${path.relative(folder, file)}\n\n${fs.readFileSync(file, "utf8")}`);
    for (const file of noticeFiles[library] ?? []) {
        const code = fs.readFileSync(path.join(folder, file), "utf8");
        texts.push(`--- ${file}\n\n${code.slice(0, code.indexOf("*/") + 2)}\n`);
    }
    const heading = `${library} ${version} (${license})\nSource: ${repository.url ?? repository}`;
    return [`${"=".repeat(78)}\n${heading}\n`, ...texts].join("\n");
}

const draft = `${output}.new`;
fs.rmSync(draft, { recursive: true, force: true });
const { metafile } = await esbuild
    .build({
        entryPoints: { console: path.join(source, "main.tsx"), style: path.join(source, "style/index.css") },
        outdir: draft,
        nodePaths: [modules],
        // The "paths" of tsconfig.json are for the type checker; they would bypass the libraries' export maps.
        tsconfigRaw: { compilerOptions: { jsx: "react-jsx", jsxImportSource: "preact" } },
        bundle: true,
        splitting: true, // noVNC, xterm.js and uPlot are loaded by the pages that use them
        format: "esm",
        target: "es2022",
        minify: true,
        legalComments: "none",
        banner: { js: "/* Licences: licenses.txt */" },
        metafile: true,
        logLevel: "warning",
    })
    .catch(() => process.exit(1));

const licences = bundledLibraries(metafile).map(licenceText);
fs.writeFileSync(
    path.join(draft, "licenses.txt"),
    ["The lunvm web console is under the Apache License 2.0. It contains these libraries.\n", ...licences].join("\n"),
);
for (const name of ["icon.svg", "index.html"]) fs.copyFileSync(path.join(source, name), path.join(draft, name));
fs.rmSync(output, { recursive: true, force: true });
fs.renameSync(draft, output);
