// What a test's hand-made client must answer because every real client does.
#pragma once

#include "common/rpc/rpc.h"

namespace shoal::test {

// Answers the metaserver's requests to flush, at once, as a client does that buffers nothing.
inline void AnswerAsIdleClient(Dispatcher& dispatcher) {
  for (const pb::Method method : {pb::SET_MODE, pb::PAUSE_WRITES, pb::RECALL_CREDIT})
    dispatcher.On(method, [](Request request) { request.AnswerRaw(ErrorCode::kOk, {}); });
}

}  // namespace shoal::test
