// SPDX-License-Identifier: Apache-2.0
// The tests of the API in their order. Later ones use the VMs and files of earlier ones.
import { testAccess } from "./access.ts";
import { testCredentials } from "./credentials.ts";
import { testInputs } from "./inputs.ts";
import { testEdits } from "./edits.ts";
import { testInventory } from "./inventory.ts";
import { testCoverage } from "./lib/coverage.ts";
import { testMoving } from "./moving.ts";
import { testStorage } from "./storage.ts";
import { testEventsOfTasks, testTasks } from "./tasks.ts";
import { testVms } from "./vms.ts";

await testAccess();
await testCredentials();
await testVms();
await testTasks();
await testStorage();
await testInventory();
await testEdits();
await testMoving();
await testInputs();
await testEventsOfTasks();
await testCoverage("quick");
process.exit(); // a failed case can leave a stream open
