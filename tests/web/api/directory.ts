// SPDX-License-Identifier: Apache-2.0
// The part web-directory.
import { testCertificate } from "./certificate.ts";
import { testDirectoryDown, testGroups } from "./groups.ts";
import { Client } from "./lib/client.ts";
import { testCoverage } from "./lib/coverage.ts";
import { testPolicy } from "./policy.ts";

const admin = await Client.login("n1", "admin");
await testGroups(admin);
await testPolicy(admin);
await testDirectoryDown(admin);
await testCertificate(admin);
await testCoverage("directory");
process.exit(); // a failed case can leave a stream open
