// TreePath: a path that shares its beginning with that of its directory.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace shoal::client {

// A path stored as a name and a pointer to its parent's path. A tree walk keeps a path for each level, which as strings
// would take memory quadratic in the depth. A TreePath costs one name, and becomes a string only when it is shown.
class TreePath {
 public:
  TreePath() = default;
  explicit TreePath(std::string text) : last_(std::make_shared<const Part>(nullptr, std::move(text))) {}

  TreePath Below(std::string name) const {
    TreePath below;
    below.last_ = std::make_shared<const Part>(last_, std::move(name));
    return below;
  }

  // Returns the name passed to Below, or the constructor's text if Below was not used. Requires a non-empty path.
  const std::string& last() const { return last_->text; }

  std::string Text() const {
    std::vector<const std::string*> parts;
    for (const Part* part = last_.get(); part; part = part->above.get()) parts.push_back(&part->text);
    std::string text;
    for (auto part = parts.rbegin(); part != parts.rend(); ++part) {
      if (!text.empty() && !text.ends_with('/')) text += '/';
      text += **part;
    }
    return text;
  }

 private:
  struct Part {
    Part(std::shared_ptr<const Part> a, std::string t) : above(std::move(a)), text(std::move(t)) {}
    // Destroys the ancestors in a loop, because recursive destruction of a deep path would overflow the stack.
    ~Part() {
      thread_local bool ending = false;
      thread_local std::shared_ptr<const Part> next;
      next = std::move(above);
      if (std::exchange(ending, true)) return;
      while (next) std::exchange(next, nullptr).reset();
      ending = false;
    }
    std::shared_ptr<const Part> above;
    std::string text;
  };
  std::shared_ptr<const Part> last_;
};

}  // namespace shoal::client
