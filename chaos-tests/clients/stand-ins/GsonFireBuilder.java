package io.gsonfire;

import com.google.gson.GsonBuilder;

/** Stands in for gson-fire. It drops the selectors, since each `oneOf` class also registers an adapter of its own. */
public final class GsonFireBuilder {
    public <T> GsonFireBuilder registerTypeSelector(Class<T> type, TypeSelector<T> selector) {
        return this;
    }

    public GsonBuilder createGsonBuilder() {
        return new GsonBuilder();
    }
}
