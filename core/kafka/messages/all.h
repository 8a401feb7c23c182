// Every family of Kafka messages.
#pragma once

#include "core/kafka/messages/cluster.h"
#include "core/kafka/messages/configs.h"
#include "core/kafka/messages/groups.h"
#include "core/kafka/messages/inspection.h"
#include "core/kafka/messages/login.h"
#include "core/kafka/messages/modern_groups.h"
#include "core/kafka/messages/offsets.h"
#include "core/kafka/messages/positions.h"
#include "core/kafka/messages/records.h"
#include "core/kafka/messages/security.h"
#include "core/kafka/messages/topics.h"
#include "core/kafka/messages/transactions.h"
