// Completion<T> is the right to report the outcome of one request, once. It holds its callback in place, so it never allocates.
// Dropping it reports nothing.
#pragma once

#include <array>
#include <concepts>
#include <cstddef>
#include <memory>
#include <new>
#include <utility>

#include "core/base/result.h"

namespace mortar {

template <class T>
class Completion {
  public:
    static constexpr std::size_t CALLBACK_BYTES_MAX = 32;

    template <std::invocable<const Result<T>&> Callback>
    explicit Completion(Callback callback) : operations_(&OPERATIONS<Callback>) {
        static_assert(sizeof(Callback) <= CALLBACK_BYTES_MAX);
        static_assert(alignof(Callback) <= alignof(void*));
        static_assert(std::is_nothrow_move_constructible_v<Callback>);
        new (storage_.data()) Callback(std::move(callback));
    }
    Completion(Completion&& other) noexcept { take(other); }
    Completion& operator=(Completion&& other) noexcept {
        if (this == &other) return *this;
        reset();
        take(other);
        return *this;
    }
    ~Completion() { reset(); }

    bool is_pending() const { return operations_ != nullptr; }
    void complete(const Result<T>& outcome) {
        MORTAR_ASSERT(is_pending());
        operations_->call(storage_.data(), outcome);
        reset();
    }

  private:
    struct Operations {
        void (*call)(void* callback, const Result<T>& outcome);
        void (*relocate)(void* from, void* to);
        void (*destroy)(void* callback);
    };
    template <class Callback>
    static Callback* stored(void* storage) {
        return std::launder(static_cast<Callback*>(storage));
    }
    template <class Callback>
    static constexpr Operations OPERATIONS = {
        [](void* callback, const Result<T>& outcome) { (*stored<Callback>(callback))(outcome); },
        [](void* from, void* to) {
            new (to) Callback(std::move(*stored<Callback>(from)));
            std::destroy_at(stored<Callback>(from));
        },
        [](void* callback) { std::destroy_at(stored<Callback>(callback)); }};

    void take(Completion& other) {
        operations_ = std::exchange(other.operations_, nullptr);
        if (is_pending()) operations_->relocate(other.storage_.data(), storage_.data());
    }
    void reset() {
        if (is_pending()) std::exchange(operations_, nullptr)->destroy(storage_.data());
    }

    const Operations* operations_ = nullptr;
    alignas(void*) std::array<std::byte, CALLBACK_BYTES_MAX> storage_{};
};

}  // namespace mortar
