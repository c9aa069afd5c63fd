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
