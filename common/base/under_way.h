// UnderWay: how many operations of one kind have begun and not ended.
#pragma once

namespace shoal {

// Counts the operations in progress, each represented by a Mark. It must outlive its Marks. Not thread-safe.
class UnderWay {
 public:
  // Counts as one operation while it lives.
  class Mark {
   public:
    explicit Mark(UnderWay& operations) : count_(operations.count_) { ++count_; }
    ~Mark() { --count_; }
    Mark(const Mark&) = delete;
    Mark& operator=(const Mark&) = delete;

   private:
    int& count_;
  };

  bool any() const { return count_ > 0; }

 private:
  int count_ = 0;
};

}  // namespace shoal
