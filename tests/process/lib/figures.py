"""The form in which benchmarks report a figure."""
import statistics


def median_and_range(values, digits=2):
    values = list(values)
    median, low, high = (f"{each:,.{digits}f}" for each in (statistics.median(values), min(values), max(values)))
    return f"{median} ({low}-{high})"
