package org.openapitools.jackson.nullable;

/** Stands in for jackson-databind-nullable, which the models name only in private methods that nothing calls. */
public interface JsonNullable<T> {
    boolean isPresent();

    T get();
}
