// A NestJS server around the guide's module, for scripts/package/check-shared-caches.mjs.

import { randomUUID } from 'node:crypto'
import { CACHE_MANAGER, CacheInterceptor } from '@nestjs/cache-manager'
import { Controller, Delete, Get, Module, UseInterceptors } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import type { Cache } from 'cache-manager'
import { SharedCacheModule } from './shared-cache.module.js'

@Controller()
class PageController {
  @Get('page')
  @UseInterceptors(CacheInterceptor)
  page(): string {
    return randomUUID()
  }

  @Delete('cache')
  clear(): Promise<boolean> {
    return cache.clear()
  }
}

@Module({ imports: [SharedCacheModule], controllers: [PageController] })
class AppModule {}

const app = await NestFactory.create(AppModule, { logger: ['error'] })
const cache = app.get<Cache>(CACHE_MANAGER)
const { store } = cache.stores[0]
await app.listen(Number(process.env.PORT), '127.0.0.1')
console.log(await app.getUrl())

process.once('SIGTERM', async () => {
  await app.close()
  await store.get('key').catch(({ code }: { code: string }) => console.log(`the cache is ${code}`))
})
