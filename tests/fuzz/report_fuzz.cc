// Fuzzes the code with which commands and the web page format a metaserver's answers. Whatever an answer contains, the
// JSON must parse, and the text must have no control characters other than newlines.
#include <nlohmann/json.hpp>

#include "common/base/printable.h"
#include "common/proto/balance.pb.h"
#include "common/proto/events.pb.h"
#include "common/proto/mode.pb.h"
#include "common/report/balance.h"
#include "common/report/event.h"
#include "common/report/json.h"
#include "common/report/status.h"
#include "common/report/values.h"
#include "tests/fuzz/messages.h"

using namespace shoal;
using fuzz::Input;

namespace {

void CheckJson(const nlohmann::ordered_json& answer) {
  const std::string text = JsonText(answer);
  CHECK(IsUtf8(text) && nlohmann::json::accept(text));
}

// Checks that `text`, escaped as a command would print it, has no control characters other than newlines.
void CheckText(const std::string& text) {
  for (char c : PrintableLines(text)) CHECK(c == '\n' || static_cast<unsigned char>(c) >= ' ');
}

void Report(const pb::TopResponse& top) {
  (void)IsHealthy(top);
  CheckJson(StatusJson(top));
  CheckText(StatusText(top));
  for (const pb::Sample& sample : top.history()) CheckJson(ActivityJson(sample.all(), sample.window_ms()));
  for (const auto& server : top.overview().status().servers()) CheckJson(ServerJson(server));
}

void Report(const pb::EventsResponse& found) {
  Table table = EventTable();
  for (const pb::Event& event : found.events()) {
    CheckJson(EventJson(event));
    AddEvent(table, event);
  }
  CheckText(table.Text());
}

void Report(const pb::RebalanceResponse& balance) {
  CheckJson(BalanceJson(balance));
  CheckText(BalanceText(balance));
}

}  // namespace

std::vector<std::string> fuzz::Seeds() {
  std::vector<std::string> seeds;
  for (uint8_t kind = 0; kind < 4; ++kind) {
    for (uint8_t value : {0, 1, 65, 129, 200, 255})
      seeds.push_back(Raw(kind) + std::string(400, static_cast<char>(value)));
    std::string mixed;
    for (int i = 0; i < 2000; ++i) mixed += static_cast<char>(i * 37 + i / 7 + kind);
    seeds.push_back(Raw(kind) + mixed);
  }
  return seeds;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  Input input(data, size);
  const uint8_t kind = input.Byte() % 4;
  fuzz::MessageMaker maker({"m1", "", "\x1b[31m", "\xff\xfe", "a\nb", std::string("x\0y", 3), std::string(5000, 's')},
                           {"127.0.0.1:1", "", "\x1b]0;x\x07"});
  const auto make = [&](auto message) {
    maker.Fill(input, message);
    Report(message);
  };
  if (kind == 0) make(pb::TopResponse());
  if (kind == 1) make(pb::EventsResponse());
  if (kind == 2) make(pb::RebalanceResponse());
  if (kind == 3) {  // fill the nested status directly, since Fill does not go that deep from the top-level message
    pb::TopResponse top;
    maker.Fill(input, *top.mutable_overview()->mutable_status());
    Report(top);
  }
  return 0;
}
