// SPDX-License-Identifier: Apache-2.0
// The passes of a check (fs/check/check.h), and the life of the state that they build.
#pragma once

#include "fs/check/check.h"

// Around all use of the passes.
void check_init(struct check *check);
void check_deinit(struct check *check);
// Passes 2 to 6; 0, or an error as below. check_forget_round frees what they have built.
int check_run_passes(struct check *check);
void check_forget_round(struct check *check);

// Reads all that a check reads and puts it into check->seen; says nothing and writes nothing, so
// the volume may be in use. Afterwards check->reader serves blocks as replay would leave them. 0;
// -ECANCELED; or why the check ended early, after a line on standard error: what was seen until
// then counts. check_survey_end is due in any case.
int check_survey(struct check *check);
void check_survey_end(struct check *check);

// 0, or a negative error after which the check is over, and then the reason was printed.
int pass0_superblock(struct check *check);
int pass1_slots(struct check *check);       // once: who uses the volume
int pass1_slots_again(struct check *check); // each round
int pass2_groups(struct check *check);
void pass2_spread_copies(struct check *check);
int pass3_inodes(struct check *check);
int pass3_lost_inodes(struct check *check); // those that nothing points to
void pass4_directories(struct check *check);
void pass5_space(struct check *check);
void pass6_quota_blocks(struct check *check); // after groups
void pass6_quota_inode(struct check *check, const struct format_inode *inode);
void pass6_quotas(struct check *check); // after all else

// --- parts of passes, for the scrub ------------------------------------------------------------

// Superblocks against the one in use: `finding` is filled in.
void pass0_compare_copies(struct check *check);
// lun_tables_read, anew; copies that are damaged are reported.
int pass0_read_tables(struct check *check, struct lun_tables *tables, struct text *why);
void pass1_claim(struct check *check);
void pass1_slot(struct check *check, uint32_t slot); // heartbeat, mailbox, journal header
void pass1_slot_state(struct check *check, uint32_t slot);
void pass2_map(struct check *check);       // after space_init
void pass2_set_aside(struct check *check); // the space of added slots and of removed LUNs
void pass2_group(struct check *check, uint32_t ag);
// For a scrub, in which pass2_group leaves them out: the group's nodes in other groups.
void pass2_borrowed(struct check *check, uint32_t ag);
// Which of the first `count` groups are in use by now. The caller frees it.
bool *pass2_map_now(struct check *check, uint32_t count);
// The inode and its tree; what a directory names is put into the table. The table grows: `record`
// is not valid after it.
void pass3_inode(struct check *check, struct inode_record *record);
void pass3_orphan_list(struct check *check, uint32_t slot);
void pass4_inode(struct check *check, const struct inode_record *record);
void pass5_feature(struct check *check); // whether the superblock knows that files share blocks
void pass5_group(struct check *check, uint32_t ag);
// What each says by itself; a volume that has none is not asked for them.
void pass6_quota_bucket(struct check *check, uint32_t slot);
void pass6_quota_ledger(struct check *check, uint32_t slot);
