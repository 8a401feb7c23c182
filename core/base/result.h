// result: a value or an Error; cannot be dropped, access is checked.
// Shape:  Result<T> holds a T or an Error{code, detail, file, line}. Result<void> holds nothing or an Error.
// Errors: value() on an error and error() on a value stop the process.
// Use:    T x = MORTAR_TRY(expr);  passes an error on to the caller of the enclosing function.
#pragma once

#include <new>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>

#include "core/base/assert.h"
#include "core/base/errors.h"

namespace mortar {

struct [[nodiscard]] Error {
    ErrorCode code;
    std::string detail;  // for a person; names what and where, and where possible what to do
    const char* file;
    int line;

    // e.g. "NO_SPACE: write of 4096 bytes at 81920 in topics/1/0/...seg"
    [[gnu::noinline]] std::string to_string() const {
        std::string text(error_name(code));
        if (!detail.empty()) text.append(": ").append(detail);
        return text;
    }
};

[[gnu::noinline]] inline Error make_error(ErrorCode code, std::string detail = {},
                                          const char* file = __builtin_FILE(),
                                          int line = __builtin_LINE()) {
    return Error{code, std::move(detail), file, line};
}

// Nearly every function returns a Result, so its code decides the compile time. That is why it is a plain union, and why these
// are not inlined.
namespace result_detail {
[[gnu::noinline]] inline void construct(Error* at, const Error& from) {
    ::new (at) Error(from);
}
[[gnu::noinline]] inline void construct(Error* at, Error&& from) noexcept {
    ::new (at) Error(std::move(from));
}
[[gnu::noinline]] inline void destroy(Error* error) noexcept {
    error->~Error();
}
}  // namespace result_detail

template <class T>
class [[nodiscard]] Result {
  public:
    // NOLINTNEXTLINE(google-explicit-constructor): `return value;` and `return error;` are the point.
    Result(T value) : value_(std::move(value)) {}
    // NOLINTNEXTLINE(google-explicit-constructor)
    Result(const Error& error) { fail(error); }
    // NOLINTNEXTLINE(google-explicit-constructor)
    Result(Error&& error) { fail(std::move(error)); }
    Result(const Result& other) requires std::is_copy_constructible_v<T> {
        if (other.is_ok_)
            ::new (&value_) T(other.value_);
        else
            fail(other.error_);
    }
    Result(Result&& other) noexcept { take(other); }
    Result& operator=(Result other) noexcept {
        destroy();
        is_ok_ = true;
        take(other);
        return *this;
    }
    ~Result() { destroy(); }

    bool ok() const { return is_ok_; }
    explicit operator bool() const { return ok(); }
    T& value() & {
        MORTAR_ASSERT(ok());
        return value_;
    }
    const T& value() const& {
        MORTAR_ASSERT(ok());
        return value_;
    }
    T&& value() && {
        MORTAR_ASSERT(ok());
        return std::move(value_);
    }
    T& operator*() & { return value(); }
    const T& operator*() const& { return value(); }
    T&& operator*() && { return std::move(*this).value(); }
    T* operator->() { return &value(); }
    const T* operator->() const { return &value(); }
    const Error& error() const& {
        MORTAR_ASSERT(!ok());
        return error_;
    }
    Error&& error() && {
        MORTAR_ASSERT(!ok());
        return std::move(error_);
    }
    bool is(ErrorCode code) const { return !ok() && error().code == code; }

  private:
    // The flag is set last, because gcc assumes that the call may change it, and would warn of an unset value.
    template <class From>
    void fail(From&& error) {
        result_detail::construct(&error_, std::forward<From>(error));
        is_ok_ = false;
    }
    void take(Result& other) noexcept {
        if (other.is_ok_)
            ::new (&value_) T(std::move(other.value_));
        else
            fail(std::move(other.error_));
    }
    void destroy() noexcept {
        if (is_ok_)
            value_.~T();
        else
            result_detail::destroy(&error_);
    }

    union {
        std::remove_const_t<T> value_;
        Error error_;
    };
    bool is_ok_ = true;
};

template <>
class [[nodiscard]] Result<void> {
  public:
    Result() noexcept {}
    // NOLINTNEXTLINE(google-explicit-constructor)
    Result(const Error& error) { fail(error); }
    // NOLINTNEXTLINE(google-explicit-constructor)
    Result(Error&& error) { fail(std::move(error)); }
    Result(const Result& other) {
        if (!other.is_ok_) fail(other.error_);
    }
    Result(Result&& other) noexcept { take(other); }
    Result& operator=(Result other) noexcept {
        destroy();
        is_ok_ = true;
        take(other);
        return *this;
    }
    ~Result() { destroy(); }

    bool ok() const { return is_ok_; }
    explicit operator bool() const { return ok(); }
    void value() const { MORTAR_ASSERT(ok()); }
    const Error& error() const& {
        MORTAR_ASSERT(!ok());
        return error_;
    }
    Error&& error() && {
        MORTAR_ASSERT(!ok());
        return std::move(error_);
    }
    bool is(ErrorCode code) const { return !ok() && error().code == code; }

  private:
    template <class From>
    void fail(From&& error) {
        result_detail::construct(&error_, std::forward<From>(error));
        is_ok_ = false;
    }
    void take(Result& other) noexcept {
        if (!other.is_ok_) fail(std::move(other.error_));
    }
    void destroy() noexcept {
        if (!is_ok_) result_detail::destroy(&error_);
    }

    union {
        Error error_;
    };
    bool is_ok_ = true;
};

}  // namespace mortar

// Yields the value, or returns the error from the enclosing function.
#define MORTAR_TRY(expression)                        \
    __extension__({                                   \
        auto mortar_result_ = (expression);           \
        if (!mortar_result_.ok()) [[unlikely]]        \
            return std::move(mortar_result_).error(); \
        std::move(mortar_result_).value();            \
    })

// Clang's analyzer believes that the return destroys the variable that is being initialized, so it follows only the success.
#ifdef __clang_analyzer__
#undef MORTAR_TRY
#define MORTAR_TRY(expression)              \
    __extension__({                         \
        auto mortar_result_ = (expression); \
        std::move(mortar_result_).value();  \
    })
#endif
