#include "metaserver/server/component_list.h"

namespace shoal::meta {

ComponentList::~ComponentList() {
  while (!owned_.empty()) owned_.pop_back();
}

void ComponentList::Register() {
  for (Component* component : components_) component->Register();
}

Task<Status> ComponentList::Start() {
  for (Component* component : components_) {
    CO_TRY(co_await component->Start());
  }
  co_return Status();
}

Task<void> ComponentList::Stop() {
  for (size_t i = components_.size(); i-- > 0;) components_[i]->Interrupt();
  for (size_t i = components_.size(); i-- > 0;) co_await components_[i]->Stop();
}

}  // namespace shoal::meta
