#include "tests/fault/pack_damage.h"

#include "tests/fault/damage.h"

namespace shoal::test {

const std::vector<std::string>& KindsOfPackDamage() {
  static const std::vector<std::string> kinds{"flip-data",   "flip-slot",   "zero-data", "zero-slots",
                                              "others-data", "others-slot", "truncate",  "delete"};
  return kinds;
}

std::string StrikePack(const std::string& kind, const Packed& victim, const Packed& other, std::mt19937_64& random) {
  if (kind == "flip-data") return FlipRandomBit(victim.path, victim.data_offset(), kBlockSize, random);
  if (kind == "flip-slot") return FlipRandomBit(victim.path, victim.slot_offset(), kSlotBytes, random);
  auto strike = [&]() -> Status {
    if (kind == "delete") return RealFiles().Unlink(victim.path);
    TRY_ASSIGN(const auto file, RealFiles().Open(victim.path, Files::Mode::kReadWrite));
    if (kind == "truncate") return file->Truncate(random() % 2 ? victim.data_offset() : victim.slot_offset());
    if (kind == "others-slot")
      return file->Write(victim.slot_offset(), {reinterpret_cast<const uint8_t*>(&other.slot), kSlotBytes});
    Page page{};
    if (kind == "others-data") {
      TRY_ASSIGN(const auto source, RealFiles().Open(other.path, Files::Mode::kRead));
      TRY(source->Read(other.data_offset(), page));
    }
    return file->Write(kind == "zero-slots" ? victim.slot_offset() / kBlockSize * kBlockSize : victim.data_offset(),
                       page);
  };
  const Status struck = strike();
  return struck ? "" : struck.error().message;
}

}  // namespace shoal::test
