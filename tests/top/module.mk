# SPDX-License-Identifier: Apache-2.0
# Unit tests of the questions to all nodes, and of the commands that show the answers.

UNIT_TESTS += tests/unit/test_query_exchange
tests/unit/test_query_exchange_SOURCES   := tests/unit/fs/query/test_query_exchange.c tests/sim/lib/world.c
tests/unit/test_query_exchange_LIBRARIES := fs/query base
tests/unit/test_query_exchange_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_process_usage
tests/unit/test_process_usage_SOURCES   := tests/unit/fs/query/test_process_usage.c
tests/unit/test_process_usage_LIBRARIES := fs/query base
tests/unit/test_process_usage_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_stats_history
tests/unit/test_stats_history_SOURCES   := tests/unit/fs/query/test_stats_history.c
tests/unit/test_stats_history_LIBRARIES := fs/query base
tests/unit/test_stats_history_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_top
tests/unit/test_top_SOURCES   := tests/unit/fs/tool/test_top.c
tests/unit/test_top_LIBRARIES := fs/tool/top fs/query fs/protocol base
tests/unit/test_top_LDLIBS    := -lcmocka
